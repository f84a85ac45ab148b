import os

from django.conf import settings
from django.core.management.base import BaseCommand

import belfry


class Command(BaseCommand):
    help = "Declares the schedules. Run it at each deploy, after migrate."

    def handle(self, **options: object) -> None:
        agenda = belfry.schedule(
            "agenda", cron="0 7 * * 1-5", tz=settings.TIME_ZONE, handler="agenda", retries=8, retry_backoff=1
        )
        reminders = belfry.schedule("set-reminders", every=60, handler="set-reminders")
        belfry.Client().declare("clinic", [agenda, reminders], version=int(os.environ["BUILD_NUMBER"]))
