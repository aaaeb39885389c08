"""Writes its argument once for each line of input, under a lock that it acquires after the first line."""

import os
import sys

from fenceline import Lock, LockLost, lock
from fenceline.psycopg import transaction
from psycopg_pool import ConnectionPool


def write(held: Lock) -> None:
    try:
        with transaction(held, pool) as cursor:
            cursor.execute("insert into orders (writer) values (%s)", [sys.argv[1]])
        print("written", flush=True)
    except LockLost as error:
        print("rejected", getattr(error.__cause__, "sqlstate", error), flush=True)
        raise


with ConnectionPool(os.environ["DATABASE_URL"], min_size=1) as pool:
    pool.wait()
    print("ready", flush=True)
    sys.stdin.readline()
    with lock("shop/orders") as orders:
        write(orders)
        while sys.stdin.readline():
            write(orders)
