-- One row for each period, shared by all instances of the service. Delete rows once no repair can come any more.
CREATE TABLE job_runs (
    id         text PRIMARY KEY,                -- the period key
    token      bigint NOT NULL,                 -- the fencing token of the attempt that does the work
    state      text NOT NULL DEFAULT 'running', -- then succeeded, failed, cancelled or unknown
    message    text NOT NULL DEFAULT '',
    cancel     boolean NOT NULL DEFAULT false,
    taken      boolean NOT NULL DEFAULT false,  -- for a job queue that may deliver twice
    created_at timestamptz NOT NULL DEFAULT now()
);

-- Returns true if the caller must do the work: the period is new, or an earlier attempt has ended without doing it.
CREATE FUNCTION claim_run(period_key text, fencing_token text) RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO job_runs (id, token) VALUES (period_key, fencing_token::bigint)
    ON CONFLICT (id) DO UPDATE SET token = excluded.token, state = 'running', message = '', cancel = false, taken = false
    WHERE job_runs.state IN ('failed', 'cancelled') AND job_runs.token < excluded.token;
    RETURN FOUND;
END $$;
