"""The credentials of a request reach its receiver, and no reader of the schedule (HIDDEN-1, HIDDEN-2)."""

import json
import ssl
import threading
import urllib.parse
import urllib.request
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from harness.python.cluster import Cluster
from harness.python.shop import Clusters

SECRET = "correct-horse"
DOCUMENT = """\
name: ping
timing: {include: [{cron: {expression: '@yearly'}}]}
target: {http: {url: 'http://%s/ping?token=%s', headers: {Authorization: 'Bearer %s', Accept: text/csv}}}
"""


class Receiver(ThreadingHTTPServer):
    heard: list[tuple[str, str]]

    @property
    def host(self) -> str:
        return f"127.0.0.1:{self.server_port}"


@pytest.fixture
def receiver() -> Iterator[Receiver]:
    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            server.heard.append((self.path, self.headers["Authorization"]))
            self.send_response(200)
            self.end_headers()
            token = urllib.parse.unquote(self.path.partition("=")[2])
            caller = self.headers["Authorization"].split()[1]
            self.wfile.write(f"{self.path} with {token} is done for {caller}".encode())

    with Receiver(("127.0.0.1", 0), Handler) as server:
        server.heard = []
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server
        server.shutdown()


@pytest.fixture
def cluster(clusters: Clusters, receiver: Receiver) -> Cluster:
    cluster = clusters.new(1)
    cluster.found()
    cluster.add_account("viewer", "--view default")
    cluster.add_account("editor", "--edit default")
    cluster.executor()
    (cluster.folder / "ping.yaml").write_text(DOCUMENT % (receiver.host, SECRET, SECRET))
    assert SECRET not in cluster.run("apply -f ping.yaml", account="editor")
    return cluster


def test_no_reader_sees_them(cluster: Cluster, receiver: Receiver) -> None:
    signed = f"--url http://ann:{SECRET}@{receiver.host}/ --header X-Api-Key:{SECRET} --sign jobs"
    assert SECRET not in cluster.run(f"schedule create signed --cron @yearly {signed} -o json")
    cluster.run("schedule set ping --priority 7")
    cluster.run("schedule trigger ping --wait")
    (run,) = cluster.rows("ping")
    output = f"run get {run['name']}"
    lines = ["schedule list", "schedule list -o wide", "export", "audit -N default", "run list", "report", output]
    lines += [f"{verb} {name}" for verb in ("schedule get", "schedule history", "why") for name in ("ping", "signed")]
    lines += [f"{line} -o json" for line in lines if "-o" not in line and line != "export"]
    shown = {line: cluster.run(line, account="viewer") for line in lines}
    trust = ssl.create_default_context(cadata=cluster.run("key ca cluster.key"))
    trust.check_hostname = False
    headers = {"Authorization": f"Bearer {cluster.tokens['viewer']}", "Content-Type": "application/json"}
    for path, body in {
        "namespaces/default/schedules": None,
        "namespaces/default/changes?with_former=true": None,
        "schedules:batchGet": json.dumps({"names": ["namespaces/default/schedules/ping"]}).encode(),
    }.items():
        request = urllib.request.Request(f"https://{cluster.nodes[0].web}/v1/{path}", body, headers)
        shown[path] = urllib.request.urlopen(request, context=trust).read().decode()
        assert "/ping?***" in shown[path]
    assert [line for line, text in shown.items() if SECRET in text] == []
    assert all(text in shown["export"] for text in ("/ping?***", "text/csv"))
    assert "/ping?[secret query] with [secret query] is done for [secret " in shown[output]


def test_a_mask_keeps_them_for_the_same_server(cluster: Cluster, receiver: Receiver) -> None:
    def sent() -> tuple[str, str]:
        cluster.run("schedule trigger ping --wait")
        return receiver.heard.pop()

    def refusal(line: str) -> str:
        done = cluster.call(line, account="editor")
        assert done.returncode != 0, done
        return done.stderr

    (cluster.folder / "export.yaml").write_text(cluster.run("export", account="editor"))
    for file in ("export.yaml", "ping.yaml"):
        assert cluster.call(f"diff -f {file}", account="editor").returncode == 0
        cluster.run(f"apply -f {file}", account="editor")
    assert cluster.ask("schedule get ping")["generation"] == 1
    cluster.run("schedule set ping --body new", account="editor")
    assert sent() == (f"/ping?token={SECRET}", f"Bearer {SECRET}")
    assert "another server" in refusal("schedule set ping --url http://127.0.0.1:1/")

    cluster.run("apply -f ping.yaml", account="editor")
    (cluster.folder / "ping.yaml").write_text(DOCUMENT % (receiver.host, SECRET, "rotated"))
    assert "another secret" in cluster.call("diff -f ping.yaml", account="editor").stdout
    assert "unchanged" not in cluster.run("apply -f ping.yaml", account="editor")
    assert sent() == (f"/ping?token={SECRET}", "Bearer rotated")

    cluster.run("schedule set ping --as-of 1", account="editor")
    assert sent() == (f"/ping?token={SECRET}", f"Bearer {SECRET}")

    cluster.run("schedule delete ping --yes")
    assert "no stored one" in refusal("apply -f export.yaml")
    cluster.run("schedule set ping --as-of 4", account="editor")
    assert sent() == (f"/ping?token={SECRET}", "Bearer rotated")

    # That was a new schedule, so two with different secrets have had a generation 1.
    cluster.run("schedule set ping --body new", account="editor")
    assert "no stored one" in refusal("schedule set ping --as-of 1")


def test_a_secret_is_hidden_as_the_receiver_has_decoded_it(cluster: Cluster, receiver: Receiver) -> None:
    url = f"http://{receiver.host}/?token=correct%2Fhorse"
    cluster.run(f"schedule create other --cron @yearly --url {url} --header 'Authorization:ApiKey battery-staple'")
    cluster.run("schedule trigger other --wait")
    shown = cluster.run(f"run get {cluster.rows('other')[0]['name']}")
    assert "with [secret query] is done for [secret Authorization]" in shown
    document = cluster.run("schedule get other -o yaml")
    for query, is_new in (("?***", False), ("?token=rotated", True)):
        (cluster.folder / "other.yaml").write_text(document.replace("?***", query))
        assert ("another secret" in cluster.call("diff -f other.yaml").stdout) == is_new


def test_a_file_may_leave_out_the_default_method(cluster: Cluster, receiver: Receiver) -> None:
    cluster.run(f"schedule create post --by-hand --http-post http://{receiver.host}/?token={SECRET}")
    lines = cluster.run("schedule get post -o yaml").splitlines(keepends=True)
    (cluster.folder / "post.yaml").write_text("".join(line for line in lines if "method:" not in line))
    assert cluster.call("diff -f post.yaml").returncode == 0


def test_an_import_knows_its_schedule_and_a_new_secret(cluster: Cluster, receiver: Receiver) -> None:
    def imported(secret: str, flags: str = "") -> tuple[str, str]:
        request = {"method": "POST", "url": f"http://ann:pw@{receiver.host}/?token={secret}", "expectCode": "200"}
        job = {"name": "old", "schedule": "@yearly", "timezone": "UTC", "executor": "http", "executor_config": request}
        (cluster.folder / "jobs.json").write_text(json.dumps([job]))
        cluster.run(f"import dkron jobs.json --apply --accept-changes {flags}")
        cluster.run("schedule trigger old --wait")
        return receiver.heard.pop()

    assert imported(SECRET) == imported(SECRET) == (f"/?token={SECRET}", "Basic YW5uOnB3")
    assert imported("rotated", "--update")[0] == "/?token=rotated"
    assert "YW5uOnB3" not in cluster.run(f"run get {cluster.rows('old')[0]['name']}")
