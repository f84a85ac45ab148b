from django.db import models


class Appointment(models.Model):
    patient = models.CharField(max_length=100)
    time = models.DateTimeField()
    needs_reminder = models.BooleanField(default=False, db_index=True)


class Message(models.Model):
    """A message in somebody's inbox."""

    # The period key of the run that wrote it: a retry or a repair adds no second message.
    key = models.TextField(primary_key=True)
    recipient = models.CharField(max_length=100)
    text = models.TextField()
