"""The work that Belfry starts."""

from dataclasses import dataclass
from datetime import datetime

from django.utils.timezone import localdate, localtime

import belfry
from clinic.models import Appointment, Message

executor = belfry.Executor(slots=4, own_namespace=True)


@dataclass
class Reminder:
    patient: str
    time: datetime


@executor.handler("remind-patient")
def remind_patient(run: belfry.Run, reminder: Reminder) -> None:
    text = f"Your appointment is on {localtime(reminder.time):%A at %H:%M}."
    message = Message(key=run.idempotency_key, recipient=reminder.patient, text=text)
    Message.objects.bulk_create([message], ignore_conflicts=True)


@executor.handler("agenda")
async def agenda(run: belfry.Run) -> None:
    count = await Appointment.objects.filter(time__date=localdate(run.nominal_time)).acount()
    message = Message(key=run.idempotency_key, recipient="front desk", text=f"{count} appointments today.")
    await Message.objects.abulk_create([message], ignore_conflicts=True)
