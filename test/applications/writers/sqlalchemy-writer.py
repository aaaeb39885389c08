"""Inserts rows through SQLAlchemy until an insert is rejected. Reconnects if its session is terminated."""
import os
import time

from sqlalchemy import column, create_engine, exc, table

engine = create_engine(os.environ["DATABASE_URL"].replace("postgres:", "postgresql+psycopg:"))
entries = table("entries", column("writer"))
while True:
    try:
        with engine.begin() as connection:
            connection.execute(entries.insert().values(writer=os.environ["WRITER"]))
            time.sleep(0.1)
    except exc.DBAPIError as error:
        if not error.connection_invalidated:
            raise
