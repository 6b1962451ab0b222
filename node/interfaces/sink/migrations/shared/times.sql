-- Step 8 of a ledger's schema, and step 3 of the merged one: the grammar of docs/reference/api-v2.md#times-and-periods.
-- clients/time-vectors.json has its cases. Nothing here catches an error, which a parallel query would not allow.

-- The colon makes PostgreSQL take only the name of a zone: CET then has a summer time, and UTC+3 is not read as -03:00.
CREATE FUNCTION zone_clock(instant timestamptz, zone text) RETURNS timestamp STABLE PARALLEL SAFE
RETURN CASE
    WHEN zone IS NULL THEN instant::timestamp
    WHEN zone ~ '^[-+]([01][0-9]|2[0-3])(:?[0-5][0-9])?$'
    THEN instant AT TIME ZONE (left(zone, 3) || ':' || right('00' || substr(zone, 4), 2))::interval
    ELSE instant AT TIME ZONE (':' || zone)
END;
COMMENT ON FUNCTION zone_clock IS 'Internal: the local time in a zone, at an offset, or for NULL in the zone of the session.';

CREATE FUNCTION zone_instants(clock timestamp, zone text) RETURNS SETOF timestamptz STABLE PARALLEL SAFE ROWS 2
BEGIN ATOMIC
    SELECT DISTINCT (clock - (zone_clock(near AT TIME ZONE 'UTC', zone) - near)) AT TIME ZONE 'UTC'
    FROM unnest(ARRAY[clock - interval '1 day', clock + interval '1 day']) near;
END;
COMMENT ON FUNCTION zone_instants IS 'Internal: a local time by the offsets that its zone has before and after it.';

-- Clocks can skip or repeat midnight.
CREATE FUNCTION day_start(day date, zone text) RETURNS timestamptz STABLE PARALLEL SAFE
RETURN CASE WHEN isfinite(day)
    THEN (SELECT min(it) FROM zone_instants(day, zone) it WHERE zone_clock(it, zone) >= day)
    ELSE day END;
COMMENT ON FUNCTION day_start IS 'Internal: the first instant of a day in a zone.';

CREATE FUNCTION clock_instant(clock timestamp, utc_offset text, zone text) RETURNS timestamptz
LANGUAGE plpgsql STABLE PARALLEL SAFE AS $$
DECLARE
    decisive constant text := coalesce(replace(upper(utc_offset), 'Z', '+00'), zone);
    instants constant timestamptz[] := ARRAY(
        SELECT it FROM @schema@.zone_instants(clock, decisive) it WHERE @schema@.zone_clock(it, decisive) = clock);
BEGIN
    IF cardinality(instants) <> 1 THEN
        RAISE invalid_datetime_format USING MESSAGE =
            format('the clocks of that zone skip or repeat %s: give an offset, such as +01:00', clock);
    END IF;
    -- Beside an offset the zone is only a check, and may be unknown.
    IF upper(utc_offset) <> 'Z' AND zone IS NOT NULL THEN
        IF zone ~ '^[-+]' OR EXISTS (SELECT FROM pg_timezone_names WHERE lower(name) = lower(zone)) THEN
            IF @schema@.zone_clock(instants[1], zone) <> clock THEN
                RAISE invalid_datetime_format USING MESSAGE =
                    format('the zone %s does not have the offset %s then: correct the offset, or leave it out', zone, utc_offset);
            END IF;
        END IF;
    END IF;
    RETURN instants[1];
END $$;
COMMENT ON FUNCTION clock_instant IS 'Internal: the one instant of a local time with an offset, a zone, both or neither.';

CREATE FUNCTION time_range(moment text) RETURNS tstzrange LANGUAGE plpgsql STABLE STRICT PARALLEL SAFE AS $$
DECLARE
    part constant text[] := regexp_match(moment,
        '^([0-9]{4}-[0-9]{2}-[0-9]{2})'
        '(?:[Tt ]((?:[01][0-9]|2[0-3]):[0-5][0-9](?::[0-5][0-9](?:[.,][0-9]{1,9})?)?)([Zz]|[-+][0-9]{2}(?::?[0-5][0-9])?)?)?'
        '(?:[[]([-+:/_A-Za-z0-9]+)[]])?$');
    day constant date := part[1];
    -- PostgreSQL would round further digits, perhaps into the next day.
    clock constant time := left(replace(part[2], ',', '.'), 15);
    instant timestamptz;
BEGIN
    IF part IS NULL THEN
        RAISE invalid_datetime_format USING MESSAGE = format(
            '%L must be a date such as 2026-12-31, 2026-12-31[Europe/Paris] or 2026-12-31T18:00+01:00', left(moment, 80));
    ELSIF clock IS NULL THEN
        RETURN tstzrange(@schema@.day_start(day, part[4]), @schema@.day_start(day + 1, part[4]) - interval '1 microsecond', '[]');
    END IF;
    instant := @schema@.clock_instant(day + clock, part[3], part[4]);
    RETURN tstzrange(instant, instant, '[]');
END $$;
COMMENT ON FUNCTION time_range IS 'The first and the last instant of a day or a time, such as 2026-12-31[Europe/Paris]. Both are included.';
