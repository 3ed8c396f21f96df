"""Echoes WebSocket messages with two libraries: aiohttp on the first port, and websockets on the second."""
import asyncio
import sys

import websockets
from aiohttp import web


async def echo_with_aiohttp(request):
    socket = web.WebSocketResponse()
    await socket.prepare(request)
    async for message in socket:
        await socket.send_str(message.data)
    return socket


async def echo_with_websockets(socket, *_):
    async for message in socket:
        await socket.send(message)


async def main(first_port, second_port):
    application = web.Application()
    application.router.add_get("/aiohttp", echo_with_aiohttp)
    runner = web.AppRunner(application)
    await runner.setup()
    await web.TCPSite(runner, "127.0.0.1", first_port).start()
    async with websockets.serve(echo_with_websockets, "127.0.0.1", second_port):
        print("listening", flush=True)
        await asyncio.Future()


asyncio.run(main(*map(int, sys.argv[1:])))
