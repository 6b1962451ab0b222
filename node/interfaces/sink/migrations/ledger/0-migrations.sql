CREATE TABLE migrations (
    component  text NOT NULL,
    number     integer NOT NULL,
    applied_at timestamptz NOT NULL DEFAULT now(),
    PRIMARY KEY (component, number)
);
