from datetime import timedelta

from django.forms import modelform_factory
from django.http import HttpRequest, HttpResponse, JsonResponse
from django.views.decorators.http import require_POST

import belfry
from clinic.handlers import Reminder
from clinic.models import Appointment

BookingForm = modelform_factory(Appointment, fields=["patient", "time"])
client = belfry.Client()


@require_POST
def book(request: HttpRequest, number: int) -> HttpResponse:
    """Books or moves an appointment, and its reminder with it. A request that failed can be sent again."""
    form = BookingForm(request.POST, instance=Appointment(pk=number))
    if not form.is_valid():
        return JsonResponse(form.errors, status=400)
    appointment = form.save()
    client.remind(
        f"appointment-{number}",
        appointment.time - timedelta(days=1),
        "remind-patient",
        Reminder(appointment.patient, appointment.time),
        retries=8,
        retry_backoff=1,
    )
    return HttpResponse(status=204)
