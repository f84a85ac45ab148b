-- One row for each period, shared by all instances of the service. Delete rows once no repair can come any more.
CREATE TABLE job_runs (
    id           text PRIMARY KEY,                -- the period key
    token        bigint NOT NULL,                 -- the fencing token of the attempt that does the work
    state        text NOT NULL DEFAULT 'running', -- then succeeded, failed or cancelled
    message      text NOT NULL DEFAULT '',
    cancel       boolean NOT NULL DEFAULT false,
    queued       boolean NOT NULL,                -- the work waits in a job queue, and has no heartbeat yet
    heartbeat_at timestamptz NOT NULL DEFAULT now(),
    polls        integer NOT NULL DEFAULT 0,      -- since the last heartbeat
    created_at   timestamptz NOT NULL DEFAULT now()
);

-- Returns true if the caller must do the work: the period is new, or an earlier attempt has ended without doing it.
-- A row without a heartbeat is never claimed again, because its work may be done.
CREATE FUNCTION claim_run(period_key text, fencing_token text, is_queued boolean DEFAULT false) RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO job_runs (id, token, queued) VALUES (period_key, fencing_token::bigint, is_queued)
    ON CONFLICT (id) DO UPDATE
    SET token = excluded.token, state = 'running', message = '', cancel = false, queued = is_queued, heartbeat_at = now(), polls = 0
    WHERE job_runs.state IN ('failed', 'cancelled') AND job_runs.token < excluded.token;
    RETURN FOUND;
END $$;

-- Returns true if a job from a queue must do the work. A queue may deliver a job twice.
CREATE FUNCTION take_run(period_key text, fencing_token text) RETURNS boolean LANGUAGE sql AS $$
    UPDATE job_runs SET queued = false, heartbeat_at = now(), polls = 0
    WHERE id = period_key AND token = fencing_token::bigint AND queued AND state = 'running' RETURNING true
$$;

-- The heartbeat. Call it every 5 seconds beside the work, on a connection that the work cannot hold up.
CREATE FUNCTION renew_run(period_key text, fencing_token text) RETURNS boolean LANGUAGE sql AS $$
    UPDATE job_runs SET heartbeat_at = now(), polls = 0 WHERE id = period_key AND token = fencing_token::bigint RETURNING true
$$;

-- Returns true if the work should stop: it is cancelled, or it was given up while it stalled.
CREATE FUNCTION must_stop_run(period_key text, fencing_token text) RETURNS boolean LANGUAGE sql AS $$
    SELECT NOT EXISTS (SELECT FROM job_runs WHERE id = period_key AND token = fencing_token::bigint AND state = 'running' AND NOT cancel)
$$;

-- Stores a result. A success is final, and counts even from an attempt that was given up.
CREATE FUNCTION finish_run(period_key text, fencing_token text, result text, words text) RETURNS boolean LANGUAGE sql AS $$
    UPDATE job_runs SET state = result, message = words
    WHERE id = period_key AND state <> 'succeeded' AND (token = fencing_token::bigint OR result = 'succeeded') RETURNING true
$$;

-- Returns the answer to `run.status` or `run.cancel` as JSON, or NULL for a period without a row.
CREATE FUNCTION report_run(period_key text, event_type text) RETURNS text LANGUAGE sql AS $$
    UPDATE job_runs SET
        polls = polls + 1,
        cancel = cancel OR event_type = 'run.cancel',
        state = CASE WHEN queued AND state = 'running' AND event_type = 'run.cancel' THEN 'cancelled' ELSE state END
    WHERE id = period_key
    RETURNING CASE
        -- Polls come once a second. After an outage of the database, ten of them give the heartbeat time to return.
        WHEN state = 'running' AND NOT queued AND heartbeat_at < now() - interval '30 seconds' AND polls > 10
        THEN json_build_object('state', 'unknown', 'retry', false, 'message',
            format('the row %L of job_runs has had no heartbeat since %s', id, date_trunc('second', heartbeat_at)))
        ELSE json_build_object('state', state, 'message', message)
    END::text
$$;
