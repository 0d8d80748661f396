"""Headless Chromium for the tests, over the DevTools protocol and with nothing but the standard library."""

import base64
import json
import os
import re
import socket
import struct
import urllib.request

from harness import until


class DevTools:
    """One WebSocket to one page (RFC 6455, client side, text frames)."""

    def __init__(self, url):
        host, path = url[len("ws://") :].split("/", 1)
        name, port = host.split(":")
        self.socket = socket.create_connection((name, int(port)), timeout=120)
        key = base64.b64encode(os.urandom(16)).decode()
        self.socket.sendall(
            (
                f"GET /{path} HTTP/1.1\r\nHost: {host}\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
                f"Sec-WebSocket-Key: {key}\r\nSec-WebSocket-Version: 13\r\n\r\n"
            ).encode()
        )
        head = b""
        while not head.endswith(b"\r\n\r\n"):
            head += self.socket.recv(1)
        assert b" 101 " in head.split(b"\r\n")[0], head
        self.number = 0
        self.events = []

    def exactly(self, count):
        data = b""
        while len(data) < count:
            part = self.socket.recv(count - len(data))
            if not part:
                raise EOFError("the browser hung up")
            data += part
        return data

    def receive(self):
        message = b""
        while True:
            first, second = self.exactly(2)
            length = second & 127
            if length == 126:
                length = struct.unpack(">H", self.exactly(2))[0]
            elif length == 127:
                length = struct.unpack(">Q", self.exactly(8))[0]
            payload = self.exactly(length)
            if first & 15 in (0, 1):
                message += payload
                if first & 128:
                    return json.loads(message)

    def call(self, method, **parameters):
        self.number += 1
        data = json.dumps({"id": self.number, "method": method, "params": parameters}).encode()
        mask = os.urandom(4)
        size = len(data)
        head = bytes([129, 128 | size]) if size < 126 else bytes([129, 254]) + struct.pack(">H", size)
        self.socket.sendall(head + mask + bytes(byte ^ mask[i % 4] for i, byte in enumerate(data)))
        while True:
            answer = self.receive()
            if answer.get("id") == self.number:
                if "error" in answer:
                    raise RuntimeError(f"{method}: {answer['error']}")
                return answer["result"]
            self.events.append(answer)

    def value(self, script):
        result = self.call("Runtime.evaluate", expression=script, returnByValue=True)
        if "exceptionDetails" in result:
            raise RuntimeError(result["exceptionDetails"])
        return result["result"].get("value")


def open_browser(cluster, *flags):
    """Starts Chromium, which ends with the launcher `cluster`, and returns its only page."""
    directory = cluster.directory / "chromium"
    directory.mkdir()
    ready = r"DevTools listening on ws://(127\.0\.0\.1:\d+)/"
    chromium = cluster.spawn(
        "chromium",
        "--headless=new",
        "--no-sandbox",
        "--disable-gpu",
        "--disable-dev-shm-usage",
        "--disable-background-networking",
        "--hide-scrollbars",
        "--no-first-run",
        "--remote-debugging-port=0",
        f"--user-data-dir={directory}/profile",
        *flags,
        "about:blank",
        ready=ready,
        env={"TMPDIR": directory},
    )
    address = re.search(ready, chromium.log())[1]

    def pages():
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://{address}/json/list") as response:
            return [target for target in json.load(response) if target["type"] == "page"]

    page = DevTools(until(pages, "Chromium has opened a page")[0]["webSocketDebuggerUrl"])
    cluster.cleanup.callback(page.socket.close)
    return page
