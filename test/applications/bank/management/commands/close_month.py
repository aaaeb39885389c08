from bank.models import Entry, Statement
from django.core.management.base import BaseCommand
from django.db import connection
from fenceline import LockLost, lock
from fenceline.django import atomic


def wait_for_test():
    """Blocks while the test holds this advisory lock."""
    with connection.cursor() as cursor:
        cursor.execute("select pg_advisory_xact_lock_shared(1)")


class Command(BaseCommand):
    help = "Replaces the statements of an account, and adds a summary that belongs to no account."

    def add_arguments(self, parser):
        parser.add_argument("account", type=int)
        parser.add_argument("name")
        parser.add_argument("--pause", choices=["before", "during"])

    def handle(self, account, name, pause, **_):
        try:
            with lock("bank/accounts", account) as held:
                if pause == "before":
                    wait_for_test()
                with atomic(held):
                    Statement.objects.filter(account=account).delete()
                    Entry.objects.create(name=name, statement=Statement.objects.create(name=name, account_id=account))
                    Statement.objects.create(name=f"summary of {name}")
                    if pause == "during":
                        wait_for_test()
        except LockLost as error:
            print("lost:", error.__cause__ or error)
        else:
            print("committed")
