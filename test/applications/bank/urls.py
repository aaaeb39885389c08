from django.contrib import admin
from django.urls import path

from bank.models import Account, Entry, Statement

admin.site.register([Account, Statement, Entry])
urlpatterns = [path("admin/", admin.site.urls)]
