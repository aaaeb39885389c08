import os
import time

from django.core.management.base import BaseCommand

from journal.models import Entry


class Command(BaseCommand):
    help = "Inserts rows until an insert fails."

    def handle(self, **options):
        while True:
            Entry.objects.create(writer=os.environ["WRITER"])
            time.sleep(0.1)
