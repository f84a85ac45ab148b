"""docs/customers.md word for word, with a key. It needs the wheel of `client/python/check.sh build`."""

import importlib
import re
import threading
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from typing import Any
from zoneinfo import ZoneInfo

import pytest

import belfry
from harness.python.checkout import ROOT
from harness.python.processes import end
from harness.python.times import until
from sdks.http.reader import Reader


@dataclass
class Shop:
    reader: Reader
    # The module apps/customers.py.
    app: Any
    sent: Counter[int] = field(default_factory=Counter)
    unreachable: set[int] = field(default_factory=set)

    def digest(self, customer: int) -> None:
        if customer in self.unreachable:
            raise ConnectionError("the mail server is down")
        self.sent[customer] += 1


@pytest.fixture(scope="module")
def shop(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Shop]:
    with ExitStack() as stack, pytest.MonkeyPatch.context() as patch:
        reader = Reader("customers.md", 1, tmp_path_factory.mktemp("shop"), stack)
        reader.run(reader.block("account set shop"))
        patch.setenv("BELFRY_ENDPOINT", reader.cluster.endpoint)
        patch.setenv("BELFRY_NAMESPACE", "shop")
        patch.setenv("BELFRY_TOKEN_FILE", str(reader.folder / "shop.token"))
        shop = Shop(reader, importlib.import_module("sdks.http.apps.customers"))
        executor = belfry.Executor()
        executor.handler("digest")(shop.digest)
        thread = threading.Thread(target=executor.run)
        thread.start()
        yield shop
        executor.stop()
        thread.join(120)


def noon_zone() -> ZoneInfo:
    """A zone in which no test crosses midnight."""
    return ZoneInfo(f"Etc/GMT{datetime.now(UTC).hour - 12:+d}")


def in_seconds(seconds: int) -> datetime:
    return datetime.now(noon_zone()).replace(microsecond=0) + timedelta(seconds=seconds)


def test_the_page_quotes_the_service() -> None:
    blocks = re.findall(r"```python\n(.*?)```", (ROOT / "docs/customers.md").read_text(), re.DOTALL)
    assert len(blocks) == 3
    for block in blocks:
        assert block in (ROOT / "tests/sdks/http/apps/customers.py").read_text()


def test_a_schedule_follows_its_row(shop: Shop) -> None:
    app = shop.app
    customer = app.Customer(1, "Asia/Tokyo", in_seconds(0).time().replace(hour=9))
    for customer.zone in ("Asia/Tokyo", "America/New_York"):
        app.store(customer)
        assert app.client.find_schedule("digest-1").next_time.astimezone(ZoneInfo(customer.zone)).time() == customer.at
    customer.zone = "PST"
    with pytest.raises(belfry.InvalidArgument, match="IANA"):
        app.store_all([customer])
    for _ in range(2):
        app.remove(customer)
    assert app.client.find_schedule("digest-1") is None


def test_the_day_of_a_change_has_no_second_run_and_with_the_recipe_always_one(shop: Shop) -> None:
    app = shop.app
    first = in_seconds(6)
    zone, past, second = str(first.tzinfo), first - timedelta(hours=1), first + timedelta(seconds=6)
    # The time of each customer, and the changes that they make after `first`.
    plain = {10: (first, [second]), 11: (second, [past])}
    careful = {
        20: (first, [second]),
        21: (second, [past]),
        22: (first, [past, second]),
        23: (second, [past, second]),
        24: (second, [second + timedelta(seconds=1)]),
    }
    customers = {id: app.Customer(id, zone, at.time()) for id, (at, _) in (plain | careful).items()}
    app.store_all(list(customers.values()))
    until("the first digests", lambda: shop.sent[10] and shop.sent[20] and shop.sent[22])
    for id, (_, [at]) in plain.items():
        customers[id].at = at.time()
    for id, (_, changes) in careful.items():
        for at in changes:
            app.move(customers[id], at.time())
            app.store(customers[id])
    app.store_all(list(customers.values()))

    def has_finished_the_day(id: int) -> bool:
        is_over = app.client.find_schedule(f"digest-{id}").next_time > second + timedelta(hours=1)
        return is_over and not app.client.runs(f"digest-{id}", states=["DUE", "RUNNING"])

    until("the end of the day", lambda: all(map(has_finished_the_day, customers)))
    assert {id: shop.sent[id] for id in customers} == {10: 1, 11: 0} | dict.fromkeys(careful, 1)
    for id, (_, changes) in careful.items():
        assert app.client.find_schedule(f"digest-{id}").next_time == changes[-1] + timedelta(days=1)


def test_failed_customers_are_found_and_repaired_once(shop: Shop) -> None:
    app, reader, ids, at = shop.app, shop.reader, range(100, 150), in_seconds(4)
    shop.unreachable = {107, 133}
    app.store_all([app.Customer(id, str(at.tzinfo), at.time()) for id in ids])
    until(
        "all results", lambda: sum(shop.sent[id] for id in ids) == 48 and len(app.client.runs(states=["FAILED"])) == 2
    )
    for command, exit_code in zip(reader.block("--only-discrepancies").splitlines(), (0, 1), strict=True):
        code, printed = reader.attempt(command)
        assert (code, set(re.findall(r"digest-(\d+)", printed))) == (exit_code, {"107", "133"}), printed
    shop.unreachable = set()
    reader.run(reader.block("belfry repair"))
    assert [shop.sent[id] for id in ids] == [1] * 50


def test_the_service_takes_a_renewed_token_without_a_restart(shop: Shop) -> None:
    app, reader = shop.app, shop.reader
    (former,) = reader.belfry("account get shop")["tokens"]
    reader.run(reader.block("shop.token.new"))
    reader.run(f"belfry account revoke shop {former['id']}")
    # The executor must connect again, and only the new token lets it in.
    end(reader.cluster.nodes[0].process)
    reader.cluster.nodes[0].start()
    until("the node", lambda: reader.attempt("belfry account list")[0] == 0)
    app.store(app.Customer(2, str(noon_zone()), in_seconds(-3600).time()))
    assert app.client.trigger("digest-2").wait(120).succeeded
