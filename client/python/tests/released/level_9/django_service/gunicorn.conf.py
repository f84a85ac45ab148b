"""Settings of gunicorn. Each worker answers requests and is an executor."""

wsgi_app = "clinic.wsgi"
workers = 2

# Both are the executor's grace (30 seconds) plus 20. A worker that drains sends gunicorn no heartbeat.
graceful_timeout = 50
timeout = 50


def post_worker_init(worker: object) -> None:
    from clinic.handlers import executor

    executor.start()
