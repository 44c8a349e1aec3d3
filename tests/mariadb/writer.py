"""A MariaDB client that inserts numbered rows in several sessions, and prints each acknowledged one with the time.

Usage: python -m tests.mariadb.writer ADDRESS FIRST_NUMBER
"""

import contextlib
import itertools
import os
import sys
import threading
import time

import pymysql

SESSIONS = 3
PAUSE_S = 0.01


def write(address, numbers):
    while True:
        with (
            contextlib.suppress(pymysql.MySQLError, OSError),
            pymysql.connect(
                host=address,
                user="shop",
                password="shop",
                autocommit=True,
                connect_timeout=0.1,
                read_timeout=10,
                ssl_disabled=True,
            ) as connection,
        ):
            for number in numbers:
                connection.query(f"INSERT INTO shop.numbers VALUES ({number})")
                os.write(1, f"{number} {time.monotonic()}\n".encode())
                time.sleep(PAUSE_S)
        time.sleep(PAUSE_S)


if __name__ == "__main__":
    shared = itertools.count(int(sys.argv[2]))
    for _ in range(SESSIONS):
        threading.Thread(target=write, args=(sys.argv[1], shared)).start()
