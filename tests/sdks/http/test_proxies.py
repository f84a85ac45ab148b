"""Answers of a proxy say nothing about the work."""

import time
from http.server import BaseHTTPRequestHandler, HTTPServer, ThreadingHTTPServer
from threading import Thread

from harness.python.processes import reserve_port, running
from harness.python.times import until
from sdks.http.payment import Payment
from sdks.http.servers import listens


def test_a_timeout_of_varnish_starts_no_work_again(payment: Payment) -> None:
    """Varnish answers 503 with Retry-After when it stops waiting."""

    class Slow(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            self.rfile.read(int(self.headers["content-length"]))
            with (payment.folder / "witness").open("a") as witness:
                witness.write("paid\n")
            time.sleep(3)

    port = reserve_port()
    with ThreadingHTTPServer(("127.0.0.1", 0), Slow) as server:
        Thread(target=server.serve_forever, daemon=True).start()
        flags = ["-F", "-j", "none", "-T", "none", "-n", str(payment.folder / "varnish"), "-p", "first_byte_timeout=1"]
        with running("/usr/sbin/varnishd", *flags, "-a", f"127.0.0.1:{port}", "-b", f"127.0.0.1:{server.server_port}"):
            until("the proxy", lambda: listens(port))
            payment.start(f"http://127.0.0.1:{port}/jobs")
            assert "503" in payment.ends("UNKNOWN", "paid")["message"]
        server.shutdown()


def test_the_wait_of_a_429_is_honoured(payment: Payment) -> None:
    times: list[float] = []

    class Busy(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            self.rfile.read(int(self.headers["content-length"]))
            times.append(time.monotonic())
            self.send_response(429 if len(times) < 3 else 204)
            if len(times) == 1:
                self.send_header("Retry-After", "18")
            self.end_headers()

    with HTTPServer(("127.0.0.1", 0), Busy) as server:
        Thread(target=server.serve_forever, daemon=True).start()
        payment.start(f"http://127.0.0.1:{server.server_port}/jobs")
        assert payment.ends("SUCCEEDED")["attempt"] == 1
        server.shutdown()
    assert times[1] - times[0] >= 17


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
