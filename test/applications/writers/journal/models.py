from django.db import models


class Entry(models.Model):
    writer = models.TextField()

    class Meta:
        db_table = "entries"
