"""A worker that ships the open orders once a second."""

import time

from django.core.management import BaseCommand
from django.db import connection


class Command(BaseCommand):
    def handle(self, **options):
        while True:
            with connection.cursor() as cursor:
                cursor.execute("update orders set shipped = true where not shipped")
            time.sleep(1)
