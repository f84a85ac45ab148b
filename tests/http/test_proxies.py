"""Answers of a proxy say nothing about the work."""

from http.server import BaseHTTPRequestHandler, HTTPServer
from threading import Thread

from conftest import Payment


def test_a_refused_start_does_not_settle_an_unknown_one(payment: Payment) -> None:
    answers = [504, 404]

    class Proxy(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            self.rfile.read(int(self.headers["content-length"]))
            self.send_error(answers.pop(0))

    with HTTPServer(("127.0.0.1", 0), Proxy) as server:
        Thread(target=server.serve_forever, daemon=True).start()
        url = f"http://127.0.0.1:{server.server_port}/jobs"
        payment.start(url, "--on-unknown=retry", "--retries=1", "--retry-backoff=1s")
        payment.ends("UNKNOWN")
        server.shutdown()
    assert not answers
