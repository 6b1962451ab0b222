use super::*;

#[test]
fn a_digest_has_one_spelling_apart_from_the_space_around_it() {
    let digest = Digest { chain_id: [0xab; 32], size: 20, root: [0xcd; 32] };
    let text = format!("cairn-digest:{}:20:{}", "ab".repeat(32), "cd".repeat(32));
    assert_eq!(digest.to_string(), text);
    assert_eq!(format!("\u{feff} {text}\r\n").parse::<Digest>(), Ok(digest));
    let sizes = [":0:", ":020:", ":+20:", ":-20:", "::", ": 20:", ":18446744073709551616:", ":"];
    let others = [text.replace("ab", "AB"), text.replace(":cd", ":"), format!("{text}:")];
    for wrong in sizes.map(|size| text.replace(":20:", size)).into_iter().chain(others) {
        assert!(wrong.parse::<Digest>().is_err(), "{wrong}");
    }
}
