"""Writes after another worker has taken over the lock. The project's README runs it against `fenceline dev`."""

import os
import subprocess
import sys

from fenceline import LockLost, lock
from fenceline.psycopg import transaction
from psycopg_pool import ConnectionPool


def stall():
    """Expires the lease without notifying its holder, as a long pause would."""
    for fault in ("pause", "expire"):
        subprocess.run(["fenceline", "dev", fault, "shop/orders"], check=True, stdout=subprocess.DEVNULL)


# With an empty URL, the driver would connect to this machine's default database.
if not (os.environ.get("DATABASE_URL") and os.environ.get("FENCELINE_LOCKS_URL")):
    sys.exit("Start fenceline dev --postgres, then set DATABASE_URL and FENCELINE_LOCKS_URL as the README shows.")

with ConnectionPool(os.environ["DATABASE_URL"]) as pool:
    with pool.connection() as connection:
        connection.execute("create table if not exists orders (packed_by text)")
    try:
        with lock("shop/orders") as old:
            stall()
            with lock("shop/orders") as new, transaction(new, pool) as cursor:
                cursor.execute("insert into orders values ('successor')")
            with transaction(old, pool) as cursor:
                cursor.execute("insert into orders values ('stale')")
    except LockLost as error:
        print("PostgreSQL rejected the write:", error.__cause__.diag.message_primary)
    else:
        sys.exit("The stale write was accepted: check that DATABASE_URL is the database of fenceline dev.")
