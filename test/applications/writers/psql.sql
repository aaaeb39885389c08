insert into entries (writer) values ('old') \watch 0.1
