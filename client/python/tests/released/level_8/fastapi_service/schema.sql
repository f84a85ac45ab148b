CREATE TABLE IF NOT EXISTS invoices (
    -- The idempotency key of the run that wrote it: a retry adds no second invoice.
    key text PRIMARY KEY,
    customer text NOT NULL,
    amount numeric NOT NULL
);
