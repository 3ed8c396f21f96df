"""Customers of the ticket system. Prints a line for each request: "ok KIND", or "failed KIND" and the reason. Nothing is retried."""

import base64
import http.client
import itertools
import json
import signal
import ssl
import threading
import time
import urllib.parse
from http.cookies import SimpleCookie

TLS = ssl.create_default_context(cafile="tickets.crt")
PASSWORD = {"Authorization": "Basic " + base64.b64encode(b"alice:example1").decode()}
TICKETS = "/api/v1/repos/alice/support/issues"
PAUSE_SECONDS = 0.25


def connect():
    return http.client.HTTPSConnection("tickets.example", context=TLS, timeout=20)


def send(connection, method, path, status, headers, body=None):
    """Returns the response and its body. Raises an error unless the response has this status."""
    connection.request(method, path, body, headers)
    response = connection.getresponse()
    text = response.read().decode()
    if response.status != status:
        raise http.client.HTTPException(f"status {response.status}: {text[:100]!r}")
    return response, text


def create(connection, path, credentials, fields):
    headers = credentials | {"Content-Type": "application/json"}
    return json.loads(send(connection, "POST", path, 201, headers, json.dumps(fields))[1])


def create_tickets():
    """Returns the header with a new API token."""
    token = create(connect(), "/api/v1/users/alice/tokens", PASSWORD, {"name": "visitors", "scopes": ["all"]})
    credentials = {"Authorization": "token " + token["sha1"]}
    # The other instances already have the directory of this repository.
    create(http.client.HTTPConnection("web-1.example", 3000), "/api/v1/user/repos", credentials, {"name": "support"})
    for title in ["Welcome", "Chat"]:
        create(connect(), TICKETS, credentials, {"title": title})
    return credentials


def sign_in():
    """Returns the header with the cookies of a new session."""
    form = urllib.parse.urlencode({"user_name": "alice", "password": "example1"})
    headers = {"Content-Type": "application/x-www-form-urlencoded"}
    response, _ = send(connect(), "POST", "/user/login", 303, headers, form)
    cookies = SimpleCookie()
    for header in response.headers.get_all("Set-Cookie"):
        cookies.load(header)
    return {"Cookie": "; ".join(f"{name}={cookie.value}" for name, cookie in cookies.items())}


def repeat(kind, request, requests_per_connection):
    connection = connect()
    for number in itertools.count(1):
        try:
            request(connection, number)
            print(f"ok {kind}\n", end="")
        except (OSError, http.client.HTTPException) as error:
            print(f"failed {kind} at {time.strftime('%T')}: {error}\n", end="")
            connection.close()
        if number % requests_per_connection == 0:
            connection.close()
        time.sleep(PAUSE_SECONDS)


def main():
    credentials = create_tickets()
    session = sign_in()

    def post_comment(connection, number):
        create(connection, f"{TICKETS}/2/comments", credentials, {"body": f"comment {number}"})

    def open_page(connection, _):
        send(connection, "GET", "/user/settings", 200, session)

    for visitor in [("comment", post_comment, 20), ("page", open_page, 1)]:
        threading.Thread(target=repeat, args=visitor, daemon=True).start()
    signal.pause()


main()
