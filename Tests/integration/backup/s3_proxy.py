"""A proxy on loopback in front of an S3 server. It can terminate TLS, and can hold or cut uploads halfway."""

import contextlib
import http.client
import http.server
import ssl
import threading


class Proxy(http.server.ThreadingHTTPServer):
    """`holds` and `cuts` are functions that select uploads by their path."""

    def __init__(self, store_port, certificate=None, host="127.0.0.1"):
        super().__init__((host, 0), _Handler)
        self.store_port = store_port
        self.holds = lambda path: False
        self.cuts = lambda path: False
        self.is_holding = threading.Event()
        self.release = threading.Event()
        self.cut_count = 0
        self.url = f"{'https' if certificate else 'http'}://{host}:{self.server_port}"
        if certificate:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(certificate["tls_cert"], certificate["tls_key"])
            self.socket = context.wrap_socket(self.socket, server_side=True, do_handshake_on_connect=False)

    def __enter__(self):
        threading.Thread(target=self.serve_forever, args=[0.02], daemon=True).start()
        return self

    def __exit__(self, *exception):
        self.release.set()
        self.shutdown()
        self.server_close()


class _Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def handle(self):
        # The tests kill clients and make them refuse certificates.
        with contextlib.suppress(OSError):
            super().handle()

    def log_message(self, *arguments):
        pass

    def forward(self):
        length = int(self.headers.get("Content-Length", 0))
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.server.store_port, timeout=60)) as store:
            store.putrequest(self.command, self.path, skip_host=True, skip_accept_encoding=True)
            for name, value in self.headers.items():
                store.putheader(name, value)
            store.endheaders(self.rfile.read(length // 2))
            if self.command == "PUT" and self.server.holds(self.path):
                self.server.is_holding.set()
                self.server.release.wait()
            if self.command == "PUT" and self.server.cuts(self.path):
                self.server.cut_count += 1
                self.close_connection = True
                return
            store.send(self.rfile.read(length - length // 2))
            response = store.getresponse()
            body = response.read()
        self.send_response_only(response.status)
        for name, value in response.getheaders():
            if name.lower() not in ("content-length", "transfer-encoding", "connection"):
                self.send_header(name, value)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_GET = forward
    do_PUT = forward
    do_DELETE = forward
