"""Keeps connections open. `GET 127.0.0.1:7000/FUNCTION/HOST:PORT/NAME` uses one, and answers with the result or the error.

The first request for a path opens its connection, and nothing opens it again.
"""

import asyncio
import http.client
import subprocess

import aiohttp
import grpc
from aiohttp import web

connections = {}


async def transaction(address):
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    psql = await asyncio.create_subprocess_exec("psql", "-Atq", f"postgres://postgres@{address}", **pipes)
    psql.stdin.write(b"begin; set local application_name = 'open';\n")
    while True:
        psql.stdin.write(b"show application_name;\n")
        yield (await psql.stdout.readline()).decode().strip()


async def websocket(address):
    async with aiohttp.ClientSession() as session, session.ws_connect(f"ws://{address}/websocket") as connection:
        while True:
            await connection.send_str("open")
            yield await connection.receive_str()


async def grpc_stream(address):
    # By default, gRPC channels with the same address share one connection.
    async with grpc.aio.insecure_channel(address, [("grpc.use_local_subchannel_pool", 1)]) as channel:
        stream = channel.stream_stream("/test.Test/Echo")()
        while True:
            await stream.write(b"open")
            yield (await stream.read()).decode()


async def keep_alive(address):
    connection = http.client.HTTPConnection(address)
    connection.connect()
    connection.auto_open = False
    while True:
        connection.request("GET", "/mirror/old")
        response = connection.getresponse()
        yield f"{response.status} {response.read().decode()}"


async def use(request):
    _, function, address, _ = request.path.split("/")
    try:
        return web.Response(text=await anext(connections.setdefault(request.path, globals()[function](address))))
    except Exception as error:
        return web.Response(text=repr(error))


application = web.Application()
application.router.add_get("/{path:.*}", use)
web.run_app(application, host="127.0.0.1", port=7000, print=None)
