"""The Django service of test_rollout.py, and its settings for gunicorn. VERSION chooses among its three versions."""

import json
import os
import random
import time

from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.http import HttpRequest, HttpResponse
from django.urls import path

import belfry

VERSION = int(os.environ["VERSION"])
executor = belfry.Executor(slots=16, own_namespace=True)


def work(run: belfry.Run, name: str) -> None:
    def note(event: str) -> None:
        line = [event, name, run.item or "", run.window_start.timestamp(), run.nominal_time.timestamp(), VERSION]
        with open(os.environ["WITNESS"], "a") as witness:
            witness.write(json.dumps(line) + "\n")

    note("began")
    time.sleep(random.uniform(0.1, 1.2))
    note("ended")


executor.handler("work")(work)
if VERSION == 1:
    executor.handler("pay")(work)
    payments = belfry.schedule("pay", every=1, handler="pay", payload="pay", overlap="buffer-all")
else:
    executor.handler("charge")(work)
    payments = belfry.schedule(
        "payments", every=1, handler="charge", payload="pay", overlap="buffer-all", formerly="pay"
    )
if VERSION < 3:
    report = belfry.schedule("report", every=1, handler="work", payload="report", each=["berlin", "lyon"], retries=3)
else:
    report = belfry.schedule("report", every=1, handler="work", payload="report", each=["berlin"])
load = belfry.schedule("load", every=1, handler="work", payload="load", each=os.environ["TENANTS"].split())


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


def post_worker_init(worker: object) -> None:
    belfry.Client(timeout=40).declare("billing", [payments, report, load], version=VERSION)
    executor.start()
