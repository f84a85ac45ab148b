"""Runs the handlers of shop.py by hand, and looks at their runs."""

import belfry

client = belfry.Client()
run = client.trigger("invoice").wait(timeout=60)
print(run.state, run.message, run.output)
try:
    client.trigger("invoices")
except belfry.NotFound as error:
    print(error)
for run in client.watch("report"):
    print(run.nominal_time, run.state)
