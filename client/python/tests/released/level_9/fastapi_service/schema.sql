CREATE TABLE IF NOT EXISTS invoices (
    -- The period key of the run that wrote it: a retry or a repair adds no second invoice.
    key text PRIMARY KEY,
    customer text NOT NULL,
    amount numeric NOT NULL
);
