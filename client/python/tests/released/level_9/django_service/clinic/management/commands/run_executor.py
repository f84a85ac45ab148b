from django.core.management.base import BaseCommand

from clinic.handlers import executor


class Command(BaseCommand):
    help = "Takes runs until SIGTERM or Ctrl-C."

    def handle(self, **options: object) -> None:
        executor.run()
