insert into entries (writer) values ('old');
\sleep 100 ms
