"""The Django service of the tests in this folder, and its settings for gunicorn.

VERSION chooses among its versions: 1 to 3 declare with their number, and in 4 and 5 the executor declares.
"""

import json
import os
import random
import time
from typing import NoReturn

from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.http import HttpRequest, HttpResponse
from django.urls import path

import belfry

VERSION = int(os.environ["VERSION"])
TENANTS = os.environ["TENANTS"].split()
CRASH = os.environ.get("CRASH")
chance = random.Random(int(os.environ.get("BELFRY_TEST_SEED", "1")))
executor = belfry.Executor(slots=16)


def work(run: belfry.Run, name: str, payload: str = "") -> None:
    def note(event: str) -> None:
        period = [run.window_start.timestamp(), run.nominal_time.timestamp()]
        with open(os.environ["WITNESS"], "a") as witness:
            witness.write(json.dumps([event, name, run.item or "", *period, VERSION, payload]) + "\n")

    if CRASH:
        # The run waits for a database that the process never gets.
        time.sleep(3600)
    note("began")
    time.sleep(chance.uniform(0.1, 1.2))
    note("ended")


def numbered_set() -> list[belfry.Schedule]:
    def named(run: belfry.Run, name: str) -> None:
        work(run, name)

    executor.handler("work")(named)
    if VERSION == 1:
        executor.handler("pay")(named)
        payments = belfry.schedule("pay", every=1, handler="pay", payload="pay", overlap="buffer-all")
    else:
        executor.handler("charge")(named)
        payments = belfry.schedule(
            "payments", every=1, handler="charge", payload="pay", overlap="buffer-all", formerly="pay"
        )
    if VERSION < 3:
        cities = ["berlin", "lyon"]
        report = belfry.schedule("report", every=1, handler="work", payload="report", each=cities, retries=3)
    else:
        report = belfry.schedule("report", every=1, handler="work", payload="report", each=["berlin"])
    return [payments, report, belfry.schedule("load", every=1, handler="work", payload="load", each=TENANTS)]


def running_set() -> list[belfry.Schedule]:
    def common(handler: str, name: str, payload: str = "", every: int = 1) -> belfry.Settings:
        @executor.handler(handler)
        def carry_out(run: belfry.Run, payload: str) -> None:
            work(run, name, payload)

        # A process that crashes loses its runs. Without `on_unknown` a person would have to settle them.
        return {
            "handler": handler,
            "payload": payload,
            "every": every,
            "owes": "latest",
            "on_unknown": "retry",
            "lease": 15,
            "retries": 50,
            "retry_backoff": 1,
            "retry_max_backoff": 1,
        }

    def schedule(name: str, settings: belfry.Settings, formerly: str | None = None) -> belfry.Schedule:
        return belfry.schedule(name, formerly=formerly, **settings)

    every = int(os.environ.get("REPORT_EVERY", "1"))
    report = common("report", "report", "csv" if VERSION == 4 else "pdf", every)
    kept = [
        schedule("report", report | {"each": ["berlin", "lyon"]}),
        schedule("load", common("load", "load") | {"each": TENANTS}),
    ]
    if VERSION == 4:
        pay = schedule("pay", common("pay", "pay", every=3) | {"overlap": "buffer-all"})
        return [*kept, pay, schedule("cleanup", common("cleanup", "cleanup"))]
    payments = schedule("payments", common("charge", "pay", every=3) | {"overlap": "buffer-all"}, formerly="pay")
    return [*kept, payments, schedule("digest", common("digest", "digest"))]


if VERSION <= 3:
    schedules = numbered_set()
else:
    executor.declare("billing", running_set(), remove=["cleanup"] if VERSION == 5 else [])


def ready(request: HttpRequest) -> HttpResponse:
    return HttpResponse(status=204 if executor.is_connected() else 503)


urlpatterns = [path("ready", ready)]
settings.configure(ROOT_URLCONF=__name__, ALLOWED_HOSTS=["localhost"])
application = get_wsgi_application()

wsgi_app = "billing"
bind = f"unix:{os.environ['SOCKET']}"
workers = 2
graceful_timeout = 50
timeout = 50


def crash() -> NoReturn:
    with open(f"{os.environ['WITNESS']}.crashes", "a") as crashes:
        crashes.write(f"{CRASH}\n")
    os._exit(1)


def post_worker_init(worker: object) -> None:
    if VERSION <= 3:
        belfry.Client(timeout=40).declare("billing", schedules, version=VERSION)
    if CRASH == "unconnected":
        time.sleep(1)
        crash()
    executor.start()
    if CRASH == "connected":
        while not executor.is_connected():
            time.sleep(0.05)
        time.sleep(chance.uniform(0.2, 1))
        crash()
