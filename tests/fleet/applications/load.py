"""Repeats calls of several kinds without retries, until the file `stop` exists. Each argument is KIND=HOST:PORT[/PATH]."""
import http.client
import os
import socket
import sys
import threading
import time


def request(connection, method, path, headers):
    connection.request(method, path, b"order" if method == "POST" else None, headers)
    response = connection.getresponse()
    body = response.read()
    assert response.status == 200 and body, (response.status, body)


def resolve(name, port, transport):
    labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
    query = bytes.fromhex("000101000001000000000000") + labels + bytes.fromhex("0000010001")
    length = len(query).to_bytes(2, "big") if transport == socket.SOCK_STREAM else b""
    with socket.socket(type=transport) as server:
        server.settimeout(20)
        server.connect(("127.0.0.1", port))
        server.send(length + query)
        assert server.makefile("rb").read(len(length) + 8)[-1] > 0, "no record"


def repeat(argument):
    kind, _, target = argument.partition("=")
    address, _, path = target.partition("/")
    connection = http.client.HTTPConnection(address, timeout=20)
    call = {
        "get": lambda: request(connection, "GET", "/" + path, {"connection": "close"}),
        "new": lambda: request(connection, "POST", "/" + path, {"connection": "close"}),
        "kept": lambda: request(connection, "POST", "/" + path, {}),
        "udp": lambda: resolve(connection.host, connection.port, socket.SOCK_DGRAM),
        "tcp": lambda: resolve(connection.host, connection.port, socket.SOCK_STREAM),
    }[kind]
    calls = 0
    while not os.path.exists("stop"):
        try:
            call()
            calls += 1
            if calls == 1:
                os.write(1, f"started {argument}\n".encode())
        except Exception as error:
            connection.close()
            if calls:
                os.write(1, f"failed {argument} at {time.strftime('%X')}: {error!r}\n".encode())
        time.sleep(0.2 if kind == "get" else 0.02)
    os.write(1, f"{calls} calls of {argument}\n".encode())


for argument in sys.argv[1:]:
    threading.Thread(target=repeat, args=[argument]).start()
