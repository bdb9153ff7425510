"""Writes the invoice of each order in the queue. It exits after an error, and is then restarted."""

import os

import psycopg2
import redis

queue = redis.Redis.from_url(os.environ["REDIS_URL"], socket_timeout=5)
database = psycopg2.connect(os.environ["DATABASE_URL"], connect_timeout=5, tcp_user_timeout=5000, keepalives_idle=5)
database.autocommit = True
cursor = database.cursor()

while True:
    if job := queue.brpop("orders", timeout=1):
        cursor.execute("INSERT INTO invoices VALUES (%s) ON CONFLICT DO NOTHING", [int(job[1])])
