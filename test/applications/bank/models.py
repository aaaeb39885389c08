from django.db import models


class Account(models.Model):
    name = models.TextField()
    currency = models.TextField(default="EUR")


class Statement(models.Model):
    account = models.ForeignKey(Account, models.CASCADE, null=True, blank=True)
    name = models.TextField()


class Entry(models.Model):
    statement = models.ForeignKey(Statement, models.CASCADE)
    name = models.TextField()
