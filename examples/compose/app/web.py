"""Takes an order, and leaves its invoice to the worker."""

import os
from contextlib import closing

import flask
import psycopg2
import redis

app = flask.Flask(__name__)
queue = redis.Redis.from_url(os.environ["REDIS_URL"], socket_timeout=5)


@app.post("/orders")
def take_order() -> tuple[dict[str, int], int]:
    with closing(psycopg2.connect(os.environ["DATABASE_URL"], connect_timeout=5)) as database:
        with database, database.cursor() as cursor:
            cursor.execute("INSERT INTO orders DEFAULT VALUES RETURNING id")
            (order,) = cursor.fetchone()
    queue.lpush("orders", order)
    return {"order": order}, 201
