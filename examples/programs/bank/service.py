"""A small bank on PostgreSQL. Its deposit has a bug, which docs/API.md finds and fixes."""

import json
import secrets
from functools import cached_property
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import psycopg2

Json = dict[str, Any]


class Bank(BaseHTTPRequestHandler):
    """Serves one connection of a client, with a connection to the database of its own."""

    protocol_version = "HTTP/1.1"
    # Otherwise each body would wait until the client has acknowledged the headers.
    disable_nagle_algorithm = True

    def login(self, name: str, password: str) -> Json:
        if not self.query("SELECT true FROM accounts WHERE name = %s AND password = %s", name, password):
            raise PermissionError
        token = secrets.token_hex()
        self.query("INSERT INTO sessions VALUES (%s, %s)", token, name)
        return {"token": token}

    def balance(self, name: str) -> Json:
        return {"owner": name, "balance": self.query("SELECT balance FROM accounts WHERE name = %s", name)}

    def deposit(self, name: str, amount: int) -> Json:
        before = self.query("SELECT balance FROM accounts WHERE name = %s", name)
        self.query("UPDATE accounts SET balance = %s WHERE name = %s", before + amount, name)
        return {"deposited": amount}

    def user(self) -> str:
        token = self.headers.get("Authorization", "").removeprefix("Bearer ")
        name: str | None = self.query("SELECT name FROM sessions WHERE token = %s", token)
        if name is None:
            raise PermissionError
        return name

    def route(self) -> None:
        body = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "{}")
        try:
            match self.command, self.path:
                case "POST", "/login":
                    self.reply(self.login(body["name"], body["password"]))
                case "GET", "/balance":
                    self.reply(self.balance(self.user()))
                case "POST", "/deposits":
                    self.reply(self.deposit(self.user(), body["amount"]))
                case _:
                    self.send_error(HTTPStatus.NOT_FOUND)
        except PermissionError:
            self.send_error(HTTPStatus.UNAUTHORIZED)
        except psycopg2.Error:
            # This closes the client's connection, so its next request connects to the database again.
            self.send_error(HTTPStatus.SERVICE_UNAVAILABLE)

    do_GET = do_POST = route

    def reply(self, value: Json) -> None:
        body = json.dumps(value).encode()
        self.send_response(HTTPStatus.OK)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def query(self, sql: str, *values: object) -> Any:
        """Runs and commits a statement. Returns the first value of its result, if there is one."""
        with self.database.cursor() as cursor:
            cursor.execute(sql, values)
            row = cursor.fetchone() if cursor.description else None
        return row[0] if row else None

    @cached_property
    def database(self) -> Any:
        connection = psycopg2.connect(host="db", user="bank", dbname="postgres", connect_timeout=2)
        connection.autocommit = True
        return connection


ThreadingHTTPServer(("0.0.0.0", 8080), Bank).serve_forever()
