"""A webhook that keeps its messages, and refuses them on request."""

import contextlib
import http.server
import json
import threading


class Hook(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        message = json.loads(self.rfile.read(int(self.headers["content-length"])))
        is_taken = self.server.takes(self.client_address[0])
        (self.server.messages if is_taken else self.server.refused).append(message)
        self.send_response(200 if is_taken else 503)
        self.end_headers()
        self.wfile.write(b"{}")

    def log_message(self, *_):
        """Keeps the tests' output short."""


@contextlib.contextmanager
def webhook(address="127.0.0.1"):
    with http.server.ThreadingHTTPServer((address, 0), Hook) as server:
        server.messages, server.refused, server.takes = [], [], lambda _sender: True
        server.url = f"http://{address}:{server.server_port}/"
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server
        server.shutdown()
