-- Step 7 of a ledger's schema, and step 2 of the merged one. clients/address-vectors.json has its cases.
-- An address is bech32m (BIP 350): cairn1, 52 digits for the key and four zero bits, and 6 digits of checksum.

CREATE FUNCTION digits_value(digits text, alphabet text) RETURNS numeric
LANGUAGE plpgsql IMMUTABLE STRICT PARALLEL SAFE AS $$
DECLARE
    value numeric := 0;
    digit text;
BEGIN
    FOREACH digit IN ARRAY string_to_array(digits, NULL) LOOP
        value := value * length(alphabet) + nullif(strpos(alphabet, digit), 0) - 1;
    END LOOP;
    RETURN value;
END $$;
COMMENT ON FUNCTION digits_value IS 'Internal: the number that digits spell; NULL if one is not in the alphabet.';

CREATE FUNCTION value_digits(value numeric, alphabet text) RETURNS text
LANGUAGE plpgsql IMMUTABLE STRICT PARALLEL SAFE AS $$
DECLARE
    digits text := '';
BEGIN
    WHILE value > 0 LOOP
        digits := substr(alphabet, mod(value, length(alphabet))::integer + 1, 1) || digits;
        value := div(value, length(alphabet));
    END LOOP;
    RETURN digits;
END $$;
COMMENT ON FUNCTION value_digits IS 'Internal: the digits of a number, without leading zeros.';

CREATE FUNCTION key_forms(given text, OUT key text, OUT address text)
LANGUAGE plpgsql IMMUTABLE STRICT PARALLEL SAFE AS $$
DECLARE
    base58 constant text := '123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz';
    base32 constant text := 'qpzry9x8gf2tvdw0s3jn54khce6mua7l';
    generator constant integer[] := '{996825010, 642813549, 513874426, 1027748829, 705979059}';
    small constant text := lower(given COLLATE "C");
    -- An address that was cut can be valid base58, so the prefix decides.
    is_address constant boolean := starts_with(small, 'cairn1');
    value constant numeric := CASE WHEN is_address
        THEN div(@schema@.digits_value(substr(small, 7, 52), base32), 16)
        ELSE @schema@.digits_value(left(given, 44), base58) END;
    bytes constant integer := (length(@schema@.value_digits(value, '0123456789abcdef')) + 1) / 2;
    data constant text := lpad(@schema@.value_digits(value * 16, base32), 52, 'q');
    checksum integer := 1;
    top integer;
    digit text;
BEGIN
    -- The first digits are the high and the low bits of the letters of the prefix.
    FOREACH digit IN ARRAY string_to_array(concat('rrrrrqrpfjw', data, 'qqqqqq'), NULL) LOOP
        top := checksum >> 25;
        checksum := ((checksum & x'1ffffff'::integer) << 5) # (strpos(base32, digit) - 1);
        FOR place IN 0..4 LOOP
            checksum := checksum # (generator[place + 1] * ((top >> place) & 1));
        END LOOP;
    END LOOP;
    address := 'cairn1' || data || lpad(@schema@.value_digits(checksum # x'2bc830a3'::integer, base32), 6, 'q');
    key := repeat('1', 32 - bytes) || @schema@.value_digits(value, base58);
    IF (bytes <= 32 AND given IN (key, address, upper(address COLLATE "C"))) IS NOT TRUE THEN
        RAISE invalid_parameter_value USING MESSAGE = CASE WHEN is_address
            THEN 'the address has a typing error, because its checksum does not match: copy all its 64 characters again'
            ELSE 'not a public key: give 32 bytes in base58, or an address that begins with cairn1' END;
    END IF;
END $$;
COMMENT ON FUNCTION key_forms IS 'Internal: both forms of a key that is given in one of them.';

CREATE FUNCTION key_of(key_or_address text) RETURNS text IMMUTABLE STRICT PARALLEL SAFE
RETURN (key_forms(key_or_address)).key;
COMMENT ON FUNCTION key_of IS 'The public key of an address or a key, as the tables have it. It fails for a mistyped address.';

CREATE FUNCTION address_of(key_or_address text) RETURNS text IMMUTABLE STRICT PARALLEL SAFE
RETURN (key_forms(key_or_address)).address;
COMMENT ON FUNCTION address_of IS 'The address of a public key: the key with a checksum.';
