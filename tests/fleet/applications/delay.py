"""Returns each packet that is routed to the TUN device `delay` after some milliseconds. Not every kernel has netem."""

import asyncio
import fcntl
import os
import struct
import sys

TUNSETIFF = 0x400454CA
IFF_TUN_WITHOUT_HEADER = 0x1001

delay = int(sys.argv[1]) / 1000
device = os.open("/dev/net/tun", os.O_RDWR)
fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH", b"delay", IFF_TUN_WITHOUT_HEADER))
loop = asyncio.new_event_loop()
loop.add_reader(device, lambda: loop.call_later(delay, os.write, device, os.read(device, 65536)))
loop.run_forever()
