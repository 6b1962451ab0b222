//! `cairn policy`.

use serde_json::json;

use super::class_imports::{started, words};

#[test]
fn the_last_vote_puts_a_policy_in_force_and_a_repeated_one_finishes_it() {
    let (federation, shell) = started("policy", 2);
    let (maker, _) = (shell.key("maker.key"), shell.key("other.key"));
    let vote = |at: usize, flags: &str| {
        let key = federation.nodes[at].directory.join("member.key");
        shell.value(
            &[&["policy", "vote", "--key", key.to_str().unwrap()], &words(flags)[..]].concat(),
        )
    };
    let said = shell.fails(1, &words("policy vote --assets classes-only --key other.key"));
    assert!(said.contains("not the member key"), "{said}");

    let strict = format!("--assets classes-only --class-maker {maker}");
    for _ in 0..2 {
        let cast = vote(0, &strict);
        assert_eq!((&cast["in_force"], &cast["power"]), (&json!(false), &json!(1)));
    }
    for _ in 0..2 {
        let cast = vote(1, &strict);
        assert_eq!((&cast["in_force"], &cast["policy"]["number"]), (&json!(true), &json!(1)));
    }
    let create = words(r#"asset create --data {"a":1} --key other.key"#);
    assert!(shell.fails(1, &create).contains("CLASS_REQUIRED"));
    assert!(shell.fails(1, &words("class create a --key other.key")).contains("CLASS_MAKER"));

    // The last vote arrives without the declaration.
    vote(0, "--assets any");
    let last = vote(1, "--assets any --dry-run").to_string();
    assert!(shell.piped(&words("tx send -"), last.as_bytes()).status.success());
    assert_eq!(shell.value(&words("policy show"))["policy"]["number"], 1);
    let elected = json!({"number": 2, "classes_only": false, "class_makers": [maker]});
    assert_eq!(vote(0, "--assets any"), json!({"in_force": true, "policy": elected}));
    shell.says(&create);
}
