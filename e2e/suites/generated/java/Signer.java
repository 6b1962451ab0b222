import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.stream.Collectors.joining;

import java.io.ByteArrayOutputStream;
import java.math.BigInteger;
import java.security.GeneralSecurityException;
import java.security.KeyPair;
import java.security.KeyPairGenerator;
import java.security.MessageDigest;
import java.security.Signature;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Base64;
import java.util.Comparator;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;

/** A new key, which signs transactions by docs/reference/signing.md alone, with the standard library. */
final class Signer {
    /** An output of an earlier transaction. */
    record Spent(String transaction, int index) {}

    private static final HexFormat HEX = HexFormat.of();

    private final KeyPair pair;
    private final byte[] publicKey;

    Signer() throws GeneralSecurityException {
        pair = KeyPairGenerator.getInstance("Ed25519").generateKeyPair();
        // The key's 32 bytes end its X.509 form.
        byte[] encoded = pair.getPublic().getEncoded();
        publicKey = Arrays.copyOfRange(encoded, encoded.length - 32, encoded.length);
    }

    /** The public key in base58. */
    String key() {
        String alphabet = "123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz";
        BigInteger base = BigInteger.valueOf(58);
        StringBuilder text = new StringBuilder();
        for (var number = new BigInteger(1, publicKey); number.signum() > 0; number = number.divide(base)) {
            text.append(alphabet.charAt(number.mod(base).intValue()));
        }
        for (int at = 0; publicKey[at] == 0; at++) {
            text.append('1');
        }
        return text.reverse().toString();
    }

    /** An output that gives shares to this key. */
    Object output(long amount) throws GeneralSecurityException {
        byte[] hash = MessageDigest.getInstance("SHA-256").digest(join(HEX.parseHex("30228020"), publicKey));
        String uri = "ni:///sha-256;" + base64url(hash) + "?fpt=ed25519-sha-256&cost=131072";
        var condition = Map.of("details", Map.of("type", "ed25519-sha-256", "public_key", key()), "uri", uri);
        return Map.of("amount", Long.toString(amount), "public_keys", List.of(key()), "condition", condition);
    }

    /** The term with which the ledger commits one payment for this key and text. */
    Object idempotency(String text) throws GeneralSecurityException {
        byte[] hash = MessageDigest.getInstance("SHA-256").digest(text.getBytes(UTF_8));
        return Map.of("payer", key(), "key", HEX.formatHex(hash));
    }

    /** The signed text of a CREATE. */
    byte[] create(Object data, Object metadata, List<Object> outputs) throws GeneralSecurityException {
        return sign("CREATE", Map.of("data", data), metadata, List.of(input(null)), outputs);
    }

    /** The signed text of a TRANSFER. */
    byte[] transfer(String asset, List<Spent> spent, Object metadata, List<Object> outputs)
            throws GeneralSecurityException {
        List<Map<String, Object>> inputs = new ArrayList<>();
        for (Spent it : spent) {
            inputs.add(input(Map.of("transaction_id", it.transaction(), "output_index", it.index())));
        }
        return sign("TRANSFER", Map.of("id", asset), metadata, inputs, outputs);
    }

    private Map<String, Object> input(Object fulfills) {
        Map<String, Object> input = new HashMap<>();
        input.put("owners_before", List.of(key()));
        input.put("fulfills", fulfills);
        input.put("fulfillment", null);
        return input;
    }

    private byte[] sign(
            String operation, Object asset, Object metadata, List<Map<String, Object>> inputs, List<Object> outputs)
            throws GeneralSecurityException {
        Map<String, Object> body = new HashMap<>();
        body.put("version", "2.0");
        body.put("operation", operation);
        body.put("id", null);
        body.put("asset", asset);
        body.put("metadata", metadata);
        body.put("inputs", inputs);
        body.put("outputs", outputs);
        String unsigned = canonical(body);
        for (var input : inputs) {
            String text = unsigned;
            if (input.get("fulfills") instanceof Map<?, ?> spent) {
                text = unsigned + spent.get("transaction_id") + spent.get("output_index");
            }
            Signature signature = Signature.getInstance("Ed25519");
            signature.initSign(pair.getPrivate());
            signature.update(sha3(text));
            byte[] fulfillment = join(HEX.parseHex("a4648020"), publicKey, HEX.parseHex("8140"), signature.sign());
            input.put("fulfillment", base64url(fulfillment));
        }
        body.put("id", HEX.formatHex(sha3(canonical(body))));
        return canonical(body).getBytes(UTF_8);
    }

    private static String canonical(Object value) {
        if (value instanceof String text) {
            return text.codePoints().mapToObj(Signer::escaped).collect(joining("", "\"", "\""));
        }
        if (value instanceof List<?> list) {
            return list.stream().map(Signer::canonical).collect(joining(",", "[", "]"));
        }
        if (value instanceof Map<?, ?> members) {
            return members.keySet().stream()
                    .sorted(Comparator.comparing(name -> name.toString().getBytes(UTF_8), Arrays::compareUnsigned))
                    .map(name -> canonical(name) + ":" + canonical(members.get(name)))
                    .collect(joining(",", "{", "}"));
        }
        return String.valueOf(value);
    }

    private static String escaped(int letter) {
        int at = "\"\\\b\f\n\r\t".indexOf(letter);
        if (at >= 0) {
            return "\\" + "\"\\bfnrt".charAt(at);
        }
        return letter < 0x20 ? String.format("\\u%04X", letter) : Character.toString(letter);
    }

    private static byte[] sha3(String text) throws GeneralSecurityException {
        return MessageDigest.getInstance("SHA3-256").digest(text.getBytes(UTF_8));
    }

    private static byte[] join(byte[]... parts) {
        var joined = new ByteArrayOutputStream();
        Arrays.stream(parts).forEach(joined::writeBytes);
        return joined.toByteArray();
    }

    private static String base64url(byte[] bytes) {
        return Base64.getUrlEncoder().withoutPadding().encodeToString(bytes);
    }
}
