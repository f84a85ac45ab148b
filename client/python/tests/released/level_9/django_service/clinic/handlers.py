"""The work that Belfry starts."""

from dataclasses import dataclass
from datetime import datetime, timedelta

from django.conf import settings
from django.db import transaction
from django.utils.timezone import localdate, localtime

import belfry
from clinic.models import Appointment, Message

daily = belfry.schedule(
    "agenda", cron=settings.AGENDA_CRON, tz=settings.TIME_ZONE, handler="agenda", retries=8, retry_backoff=1
)
reminders = belfry.schedule("set-reminders", every=60, handler="set-reminders")
executor = belfry.Executor(slots=4)
executor.declare("clinic", [daily, reminders])
client = belfry.Client()


@dataclass
class Reminder:
    patient: str
    time: datetime


@executor.handler("remind-patient")
def remind_patient(run: belfry.Run, reminder: Reminder) -> None:
    text = f"Your appointment is on {localtime(reminder.time):%A at %H:%M}."
    message = Message(key=run.period_key, recipient=reminder.patient, text=text)
    Message.objects.bulk_create([message], ignore_conflicts=True)


@executor.handler("agenda")
async def agenda(run: belfry.Run) -> None:
    count = await Appointment.objects.filter(time__date=localdate(run.nominal_time)).acount()
    message = Message(key=run.period_key, recipient="front desk", text=f"{count} appointments today.")
    await Message.objects.abulk_create([message], ignore_conflicts=True)


def set_reminder(number: int) -> None:
    with transaction.atomic():
        appointment = Appointment.objects.select_for_update().filter(pk=number, needs_reminder=True).first()
        if appointment is None:
            return
        at = appointment.time - timedelta(days=1)
        reminder = Reminder(appointment.patient, appointment.time)
        client.remind(f"appointment-{number}", at, "remind-patient", reminder, retries=8, retry_backoff=1)
        appointment.needs_reminder = False
        appointment.save()


@executor.handler("set-reminders")
def set_reminders(run: belfry.Run) -> None:
    for appointment in Appointment.objects.filter(needs_reminder=True):
        set_reminder(appointment.pk)
