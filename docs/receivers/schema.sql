-- One row for each run, shared by all instances of the service. Delete rows once no retry can come any more.
CREATE TABLE job_runs (
    id         text PRIMARY KEY,                -- the idempotency key
    attempt    integer NOT NULL,
    state      text NOT NULL DEFAULT 'running', -- then succeeded, failed, cancelled or unknown
    message    text NOT NULL DEFAULT '',
    cancel     boolean NOT NULL DEFAULT false,
    taken      boolean NOT NULL DEFAULT false,  -- for a job queue that may deliver twice
    created_at timestamptz NOT NULL DEFAULT now()
);

-- Returns true if the caller must do the work: the run is new, or an earlier attempt has ended without doing it.
CREATE FUNCTION claim_run(run_id text, run_attempt integer) RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO job_runs (id, attempt) VALUES (run_id, run_attempt)
    ON CONFLICT (id) DO UPDATE SET attempt = run_attempt, state = 'running', message = '', cancel = false, taken = false
    WHERE job_runs.state IN ('failed', 'cancelled') AND job_runs.attempt < run_attempt;
    RETURN FOUND;
END $$;
