"""sqlite_inserts.py DIRECTORY SECONDS BYTES: prints the durable inserts per second of SQLite."""

import os
import sqlite3
import sys
import time

# The write-ahead log grows for its first 1,000 pages, and is overwritten from then on. Syncs of a
# growing file are much slower, so a shorter warm-up would understate SQLite's rate.
WARM_UP_INSERTS = 1200

directory, seconds, payload = sys.argv[1], float(sys.argv[2]), os.urandom(int(sys.argv[3]))
database = sqlite3.connect(f"{directory}/entries.db", isolation_level=None)
database.execute("PRAGMA journal_mode = WAL")
database.execute("CREATE TABLE entries (id INTEGER PRIMARY KEY, payload BLOB)")


def insert():
    database.execute("INSERT INTO entries (payload) VALUES (?)", (payload,))


database.execute("PRAGMA synchronous = NORMAL")
for _ in range(WARM_UP_INSERTS):
    insert()
database.execute("PRAGMA synchronous = FULL")
insert()

count, start = 0, time.monotonic()
while time.monotonic() - start < seconds:
    insert()
    count += 1
print(count / (time.monotonic() - start))
