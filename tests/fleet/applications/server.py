"""server.py http|grpc [PORT]: a server, by default on port 7001, with the defaults of its library."""

import asyncio
import concurrent.futures
import hashlib
import resource
import socket
import sys
import time

import grpc
from aiohttp import web

PORT = int(sys.argv[2]) if sys.argv[2:] else 7001
BLOCK = b"x" * (1 << 16)
routes = web.RouteTableDef()
counts = {}


@routes.get("/events/{count}")
async def send_events(request):
    response = web.StreamResponse(headers={"content-type": "text/event-stream"})
    await response.prepare(request)
    for number in range(int(request.match_info["count"])):
        await response.write(b"data: %d\n\n" % number)
        await asyncio.sleep(1)
    return response


@routes.get("/download/{mib}")
async def send_file(request):
    blocks = int(request.match_info["mib"]) * 16
    response = web.StreamResponse(headers={"content-length": str(blocks * len(BLOCK))})
    await response.prepare(request)
    for _ in range(blocks):
        await response.write(BLOCK)
    return response


@routes.route("*", "/upload")
async def hash_upload(request):
    digest = hashlib.md5()
    async for chunk in request.content.iter_any():
        digest.update(chunk)
    return web.Response(text=digest.hexdigest())


@routes.get("/websocket")
async def echo_messages(request):
    connection = web.WebSocketResponse()
    await connection.prepare(request)
    async for message in connection:
        await connection.send_str(message.data)
    return connection


@routes.route("*", "/sleep/{seconds}")
async def answer_late(request):
    # After an early response, HTTP/2 resets the rest of the request (RFC 9113, section 8.1), which curl 7.88 reports as an error.
    await request.read()
    await asyncio.sleep(float(request.match_info["seconds"]))
    return web.Response(text=socket.gethostname())


@routes.route("*", "/fail/{how}/{key}")
async def fail(request):
    """Counts the request. `503` looks like a failure that the application passes on from a call of its own."""
    key = request.match_info["key"]
    counts[key] = counts.get(key, 0) + 1
    if request.match_info["how"] == "once" and counts[key] == 1:
        request.transport.abort()
    if request.match_info["how"] == "503":
        return web.Response(status=503, headers={"x-kuma-failure": "unsent"})
    return web.Response()


@routes.get("/count/{key}")
async def report_count(request):
    return web.Response(text=str(counts.get(request.match_info["key"])))


@routes.get("/caller")
async def report_caller(request):
    names = ["x-forwarded-for", "x-kuma-caller-address"]
    return web.Response(text=" ".join([request.remote, *(request.headers.get(name, "-") for name in names)]))


@routes.get("/mirror/{path:.*}")
async def mirror(request):
    """Answers with the path as it arrived, and with the headers that start with `x-test`."""
    headers = {name: value for name, value in request.headers.items() if name.lower().startswith("x-test")}
    return web.Response(text=request.raw_path, headers={"server": "shop", **headers})


def sleep(seconds, _):
    time.sleep(float(seconds))
    return b"ok"


resource.setrlimit(resource.RLIMIT_NOFILE, (4096, 4096))
if sys.argv[1] == "http":
    application = web.Application(handler_args={"max_field_size": 1 << 20})
    application.add_routes(routes)
    web.run_app(application, port=PORT, backlog=2048, print=None)
else:
    methods = {
        "Sleep": grpc.unary_unary_rpc_method_handler(sleep),
        "Echo": grpc.stream_stream_rpc_method_handler(lambda requests, _: (message for message in requests)),
    }
    server = grpc.server(concurrent.futures.ThreadPoolExecutor(16), [grpc.method_handlers_generic_handler("test.Test", methods)])
    server.add_insecure_port(f"0.0.0.0:{PORT}")
    server.start()
    server.wait_for_termination()
