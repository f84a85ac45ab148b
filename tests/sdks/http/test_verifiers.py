"""The packages `standardwebhooks` of PyPI and npm accept each type of request, with either key of a rotation."""

import json
import subprocess
from http.server import BaseHTTPRequestHandler, HTTPServer
from threading import Thread

import pytest
from standardwebhooks.webhooks import Webhook, WebhookVerificationError

from sdks.http.payment import KEY, OLD_KEY, WRONG_KEY, Payment

VERIFY = """
const { Webhook } = require("standardwebhooks");
const [key, requests] = process.argv.slice(1);
for (const [body, headers] of JSON.parse(requests)) console.log(new Webhook(key).verify(body, headers).type);
"""


def test_the_public_verifiers_accept_all_requests(payment: Payment) -> None:
    requests: list[tuple[str, dict[str, str]]] = []

    class Recorder(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            requests.append((self.rfile.read(int(self.headers["content-length"])).decode(), dict(self.headers)))
            self.send_response(202)
            self.send_header("Location", "/status")
            self.send_header("Retry-After", "1")
            self.end_headers()

    with HTTPServer(("127.0.0.1", 0), Recorder) as server:
        Thread(target=server.serve_forever, daemon=True).start()
        payment.start(f"http://127.0.0.1:{server.server_port}/jobs", "--cancel-grace=3s")
        payment.shows("is working")
        payment.cancel()
        payment.ends("UNKNOWN")
        server.shutdown()

    def node(key: str) -> subprocess.CompletedProcess[str]:
        command = ["node", "-e", VERIFY, key, json.dumps(requests)]
        return subprocess.run(command, capture_output=True, text=True, check=False)

    for key in (OLD_KEY, KEY):
        types = [Webhook(key).verify(*request)["type"] for request in requests]
        assert set(types) == {"run.start", "run.status", "run.cancel"}
        assert node(key).stdout.split() == types
    assert len({headers["webhook-id"] for _, headers in requests}) == len(requests)
    assert "No matching signature" in node(WRONG_KEY).stderr
    with pytest.raises(WebhookVerificationError):
        Webhook(WRONG_KEY).verify(*requests[0])
