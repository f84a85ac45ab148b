"""Exceptions of the package: those that a handler raises, and those that a call to the cluster ends with."""

from collections.abc import Sequence


class Cancelled(BaseException):
    """The run must stop. Clean up and let it pass: ``except Exception`` does not catch it.

    A function that still runs 10 seconds later, or 2 seconds after the schedule's ``cancel_grace`` at a cancel, gets it
    wherever it is, even in a ``finally``. A call into C cannot be interrupted, and keeps its slot until it returns.
    """


class NoRetry(Exception):
    """Raise it in a handler for a failure that no further attempt can mend."""


class NotStarted(Exception):
    """Raise it in a handler that has had no effect at all.

    The same attempt is offered again after a back-off, and fails once it has waited for its attempt timeout.
    """


class ResultUnknown(Exception):
    """Raise it in a handler whose work may or may not be done: the run is UNKNOWN, or what ``on_unknown`` says."""


class Unanswered(ResultUnknown):
    """Raise it if a request with the run's idempotency key got no answer.

    The retries of the schedule apply. After the last attempt it is as :class:`ResultUnknown`.
    """


class BelfryError(Exception):
    """A call to the cluster failed.

    ``reason`` is for programs, such as SCHEDULE_NOT_FOUND. ``fields`` has each wrong field with its mistake.
    """

    def __init__(self, message: str, reason: str | None = None, fields: Sequence[tuple[str, str]] = ()) -> None:
        super().__init__(message)
        self.reason = reason
        self.fields = tuple(fields)


class NotFound(BelfryError):
    """There is no such schedule or run."""


class AlreadyExists(BelfryError):
    """The name is taken."""


class Conflict(BelfryError):
    """It was changed in the meantime: read it again."""


class InvalidArgument(BelfryError):
    """A value breaks a rule. ``fields`` says which."""


class FailedPrecondition(BelfryError):
    """The present state does not allow it."""


class Unauthenticated(BelfryError):
    """The cluster does not know the caller: give a token."""


class PermissionDenied(BelfryError):
    """The account of the token may not do this."""


class ResourceExhausted(BelfryError):
    """A limit was hit. Nothing was done."""


class NoLeader(BelfryError):
    """Nodes answer, but most of them are down."""


class Unreachable(BelfryError):
    """No node answered. Nothing was done."""


class OtherCluster(BelfryError):
    """The token is for another cluster. It was not shown to the nodes."""


class OutcomeUnknown(BelfryError):
    """The answer was lost: the change may have been made."""


class NotEnded(BelfryError, TimeoutError):
    """A run has not ended in the time that the caller had. It goes on."""
