"""Views. An order uses the column that this release's migration adds, so it fails if that has not run."""

import socket
from pathlib import Path

from django.db import connection
from django.http import HttpResponse
from django.urls import path

RELEASE = int(Path("RELEASE").read_text())


def order(request):
    with connection.cursor() as cursor:
        cursor.execute(f"insert into orders (column_{RELEASE}) values (1) returning id")
        number = cursor.fetchone()[0]
    return HttpResponse(f"order {number} release {RELEASE} on {socket.gethostname()}\n")


def health(request):
    return HttpResponse("ok\n")


urlpatterns = [path("", order), path("health", health)]
