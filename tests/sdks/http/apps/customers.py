"""The service of docs/customers.md: each customer gets a digest every day, at a time of their choice."""

from dataclasses import dataclass
from datetime import date, datetime, time
from zoneinfo import ZoneInfo

import belfry

client = belfry.Client()


@dataclass
class Customer:
    id: int
    zone: str  # Europe/Berlin
    at: time
    changed_on: date | None = None  # the day of the last change of `at`, in `zone`
    at_before: time | None = None  # the time that holds on that day


def digest_of(customer: Customer) -> tuple[str, belfry.Settings]:
    rules, excluded = rules_of(customer)
    return f"digest-{customer.id}", {
        "calendar_rule": rules,
        "exclude_calendar_rule": excluded,
        "tz": customer.zone,
        "handler": "digest",
        "payload": customer.id,
        "labels": {"kind": "digest"},
    }


def store(customer: Customer) -> None:
    name, settings = digest_of(customer)
    client.ensure(name, **settings)


def remove(customer: Customer) -> None:
    client.forget(f"digest-{customer.id}")


def store_all(customers: list[Customer]) -> None:
    for result in client.ensure_all(map(digest_of, customers)):
        if isinstance(result, belfry.BelfryError):
            raise result


def move(customer: Customer, at: time) -> None:
    today = datetime.now(ZoneInfo(customer.zone)).date()
    if customer.changed_on != today:
        customer.changed_on, customer.at_before = today, customer.at
    customer.at = at


def rules_of(customer: Customer) -> tuple[list[str], list[str]]:
    """The rules that fire, and those that are excluded."""
    daily, day = f"times={customer.at}", customer.changed_on
    if day is None or customer.at_before == customer.at:
        return [daily], []
    that_day = f"years={day.year} months={day.month} days={day.day}"
    return [daily, f"{that_day} times={customer.at_before}"], [f"{that_day} {daily}"]
