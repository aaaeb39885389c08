"""suite.ts starts the servers and sets the environment variables."""

import json
import os
from uuid import uuid4

import django
import psycopg
import pytest
from django.conf import settings
from psycopg.conninfo import conninfo_to_dict

URLS = [os.environ["DIRECT_URL"], os.environ["PGBOUNCER_URL"]]

# Each URL is also the alias of a Django database.
database = {"ENGINE": "django.db.backends.postgresql", "NAME": "postgres", "CONN_HEALTH_CHECKS": True}
aliases = {url: database | {"OPTIONS": conninfo_to_dict(url) | {"pool": {"min_size": 2}}} for url in URLS}
serializable = conninfo_to_dict(URLS[0]) | {"isolation_level": psycopg.IsolationLevel.SERIALIZABLE}
aliases["serializable"] = database | {"OPTIONS": serializable}
aliases[os.environ["APP_URL"]] = database | {"OPTIONS": conninfo_to_dict(os.environ["APP_URL"]) | {"pool": True}}
settings.configure(DATABASES=aliases | {"default": aliases[URLS[0]]})
django.setup()


@pytest.fixture(scope="session")
def fenceline_dev_command():
    return json.loads(os.environ["DEV_COMMAND"])


@pytest.fixture(params=URLS, ids=["direct", "pgbouncer"])
def url(request):
    return request.param


@pytest.fixture
def key(fenceline_dev):
    return uuid4().hex


@pytest.fixture
def read_balance(key):
    def read():
        with psycopg.connect(URLS[0]) as connection:
            return connection.execute("select sum(balance) from accounts where id = %s", [key]).fetchone()[0]

    return read
