"""Appends to lists in PostgreSQL and reads them, and prints each transaction. Argument: the isolation level in SQL."""

import json
import random
import sys
import time
from contextlib import closing, suppress
from typing import Any

import psycopg2

APPEND = "INSERT INTO lists VALUES (%s, ARRAY[%s]) ON CONFLICT (key) DO UPDATE SET list = lists.list || excluded.list"
Step = tuple[str, int, Any]


def say(kind: str, steps: list[Step]) -> None:
    print(json.dumps({"process": 0, "type": kind, "f": "txn", "value": steps}), flush=True)


def random_step(first_key: int) -> Step:
    key = first_key + random.randrange(4)
    return ("append", key, random.randrange(10**9)) if random.random() < 0.4 else ("r", key, None)


def perform(cursor: Any, step: Step) -> Step:
    time.sleep(0.002)  # Lets other transactions come between the steps.
    name, key, element = step
    if name == "append":
        cursor.execute(APPEND, (key, element))
        return step
    cursor.execute("SELECT list FROM lists WHERE key = %s", (key,))
    return (name, key, cursor.fetchone()[0] if cursor.rowcount else [])


def transact(connection: Any) -> None:
    # All clients move on to other keys together, so the lists stay short.
    first_key = int(time.time() * 5) % 10_000
    steps = [random_step(first_key) for _ in range(3)]
    say("invoke", steps)
    try:
        with connection, connection.cursor() as cursor:
            answer = [perform(cursor, step) for step in steps]
    except psycopg2.extensions.TransactionRollbackError:
        say("fail", steps)
    except psycopg2.Error:
        say("info", steps)  # It may have been committed.
        raise
    else:
        say("ok", answer)


while True:
    with suppress(psycopg2.Error), closing(psycopg2.connect("host=db user=postgres")) as database:
        with database, database.cursor() as setup:
            setup.execute("CREATE TABLE IF NOT EXISTS lists (key int PRIMARY KEY, list int[])")
        database.set_session(isolation_level=sys.argv[1])
        while True:
            transact(database)
    time.sleep(0.1)
