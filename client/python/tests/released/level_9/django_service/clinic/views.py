from django.db import transaction
from django.forms import modelform_factory
from django.http import HttpRequest, HttpResponse, JsonResponse
from django.views.decorators.http import require_POST

from clinic.handlers import set_reminder
from clinic.models import Appointment

BookingForm = modelform_factory(Appointment, fields=["patient", "time"])


@require_POST
def book(request: HttpRequest, number: int) -> HttpResponse:
    """Books or moves an appointment, and its reminder with it. A request that failed can be sent again."""
    form = BookingForm(request.POST, instance=Appointment(pk=number))
    if not form.is_valid():
        return JsonResponse(form.errors, status=400)
    with transaction.atomic():
        form.instance.needs_reminder = True
        form.save()
        transaction.on_commit(lambda: set_reminder(number), robust=True)
    return HttpResponse(status=204)
