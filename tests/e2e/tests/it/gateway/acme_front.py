"""A front for Pebble that refuses the first download of a certificate, and offers renewal information. It prints each path."""

import http.client
import http.server
import json
import ssl
import sys

port, pebble, pem = int(sys.argv[1]), sys.argv[2], sys.argv[3]
refusals = [json.dumps({"type": "urn:ietf:params:acme:error:serverInternal", "status": 503}).encode()]


class Front(http.server.BaseHTTPRequestHandler):
    def answer(self):
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        if self.path.startswith("/certZ") and refusals:
            return self.reply(503, {"Retry-After": "1"}, refusals.pop())
        connection = http.client.HTTPSConnection(pebble, context=ssl._create_unverified_context())
        connection.request(self.command, self.path, body, dict(self.headers))
        response = connection.getresponse()
        content = response.read()
        if self.path == "/dir":
            content = json.dumps({**json.loads(content), "renewalInfo": f"https://127.0.0.1:{port}/renewal"}).encode()
        kept = {name: value for name, value in response.getheaders() if name in ("Location", "Replay-Nonce", "Content-Type")}
        self.reply(response.status, kept, content)

    def reply(self, status, headers, content):
        self.send_response(status)
        for name, value in {**headers, "Content-Length": len(content)}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(content)

    do_GET = do_HEAD = do_POST = answer


context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain(pem)
server = http.server.ThreadingHTTPServer(("127.0.0.1", port), Front)
server.socket = context.wrap_socket(server.socket, server_side=True)
print("listening", flush=True)
server.serve_forever()
