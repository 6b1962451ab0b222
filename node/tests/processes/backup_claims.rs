//! A backup claims only what is true: after damage, beside other writers, and about times.

use std::{
    fs,
    io::{Read, Write},
    path::Path,
};

use axum::{http::StatusCode, response::IntoResponse};
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::{
    commands::{Shell, text},
    federation::{Federation, Scratch, copy_directory},
    mock::MockServer,
};

/// A federation with four blocks. `whole` is a verified backup of the first three, in three files.
struct Fixture {
    federation: Federation,
    shell: Shell,
}

impl Fixture {
    fn new(test: &str) -> Self {
        let federation = Federation::start(test, 1);
        let shell = Shell::at(&federation.scratch.0, federation.nodes[0].api);
        let fixture = Self { federation, shell };
        fs::write(fixture.shell.home.join("own.json"), fixture.federation.genesis.to_json())
            .unwrap();
        for _ in 0..3 {
            fixture.federation.nodes[0].commits();
            fixture.value(&fixture.create("whole"));
        }
        fixture.value("backup verify whole");
        fixture.federation.nodes[0].commits();
        fixture
    }

    fn create(&self, place: &str) -> String {
        format!("backup create --to {place} --admin 127.0.0.1:{}", self.federation.nodes[0].admin)
    }

    fn value(&self, line: &str) -> Value {
        self.shell.value(&words(line))
    }

    /// Makes `copy` a copy of `whole`. Returns the names of its files: the genesis, then the blocks.
    fn fresh_copy(&self) -> Vec<String> {
        let copy = self.shell.home.join("copy");
        let _ = fs::remove_dir_all(&copy);
        copy_directory(&self.shell.home.join("whole"), &copy);
        let files = listed(&copy).into_iter().map(|(name, _)| name);
        ["genesis.json".to_owned()].into_iter().chain(files).collect()
    }

    /// The place has the listed files and no others, and restores all four blocks.
    fn assert_whole(&self, place: &str, case: &str) {
        let directory = self.shell.home.join(place);
        let files = listed(&directory);
        for (name, bytes) in &files {
            assert_eq!(fs::metadata(directory.join(name)).unwrap().len(), *bytes, "{case}");
        }
        assert_eq!(fs::read_dir(directory.join("blocks")).unwrap().count(), files.len(), "{case}");
        assert_eq!(self.value(&format!("backup verify {place}"))["blocks"], 4, "{case}");
        let shown = self.value(&format!("backup list {place}"));
        assert_eq!((&shown["verified"], &shown["damaged"]), (&json!(4), &json!([])), "{case}");
    }
}

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

/// The names and sizes in a manifest.
fn listed(directory: &Path) -> Vec<(String, u64)> {
    let manifest = fs::read(directory.join("manifest.json")).unwrap();
    let manifest: Value = serde_json::from_slice(&manifest).unwrap();
    let files = manifest["files"].as_array().unwrap().iter();
    files.map(|file| (text(file, "name").to_owned(), file["bytes"].as_u64().unwrap())).collect()
}

fn remove(file: &Path) {
    fs::remove_file(file).unwrap();
}

fn cut(file: &Path) {
    fs::write(file, &fs::read(file).unwrap()[..99]).unwrap();
}

fn lengthen(file: &Path) {
    fs::write(file, [fs::read(file).unwrap(), vec![0]].concat()).unwrap();
}

fn flip(file: &Path) {
    let mut bytes = fs::read(file).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(file, bytes).unwrap();
}

/// Changes the last signature of the certificate, which the hash in the manifest does not cover.
fn forge(file: &Path) {
    let mut records = Vec::new();
    flate2::read::GzDecoder::new(&*fs::read(file).unwrap()).read_to_end(&mut records).unwrap();
    let at = records.len() - 9;
    records[at] ^= 1;
    let file = fs::File::create(file).unwrap();
    flate2::write::GzEncoder::new(file, flate2::Compression::fast()).write_all(&records).unwrap();
}

#[test]
fn damage_lowers_the_claims_and_the_next_backup_repairs_it() {
    let fixture = Fixture::new("backup-damage");
    let (shell, verify) = (&fixture.shell, words("backup verify copy --genesis own.json"));
    // The damage; its files, where 0 is the genesis; whether `verify` runs; the verified height after it.
    #[rustfmt::skip]
    let table = [
        (remove as fn(&Path), &[1][..], false, 0),
        (remove,              &[2, 3],  true,  1),
        (cut,                 &[2],     false, 1),
        (cut,                 &[3],     true,  2),
        (lengthen,            &[3],     false, 2),
        (flip,                &[2, 3],  true,  1),
        (forge,               &[2],     true,  1),
        (remove,              &[0],     false, 0),
        (cut,                 &[0],     true,  0),
    ];
    for (case, (damage, files, verifies, verified)) in table.into_iter().enumerate() {
        let (names, case) = (fixture.fresh_copy(), format!("case {case}"));
        files.iter().for_each(|at| damage(&shell.home.join("copy").join(&names[*at])));
        if verifies {
            assert!(shell.fails(1, &verify).contains("writes the file again"), "{case}");
        }
        let shown = fixture.value("backup list copy");
        assert_eq!(shown["verified"], verified, "{case}");
        assert_eq!(shown["damaged"][0], names[files[0]], "{case}");
        let created = fixture.value(&fixture.create("copy"));
        assert_eq!((&created["verified"], &created["certified"]), (&json!(verified), &json!(4)));
        fixture.assert_whole("copy", &case);
    }

    // A file that cannot be read and a wrong genesis prove no damage.
    let file = shell.home.join("copy").join(&fixture.fresh_copy()[2]);
    let manifest = || fs::read(shell.home.join("copy/manifest.json")).unwrap();
    let before = manifest();
    let other = Federation::found("backup-damage-other", 1);
    fs::write(shell.home.join("other.json"), other.genesis.to_json()).unwrap();
    for wrong in ["--genesis other.json", "--chain 00", "--to-height 9"] {
        shell.fails(1, &words(&format!("backup verify copy {wrong}")));
    }
    remove(&file);
    fs::create_dir(&file).unwrap();
    assert!(shell.fails(1, &verify).contains("cannot be read"));
    assert_eq!(manifest(), before);
}

#[test]
fn a_command_between_the_reading_and_the_writing_of_a_manifest_makes_no_false_one() {
    let fixture = Fixture::new("backup-writers");
    let other = Federation::start("backup-writers-other", 1);
    other.nodes[0].commits();
    let foreign = format!("backup create --to new --admin 127.0.0.1:{}", other.nodes[0].admin);
    // The place; the first block that `create` asks for; the command that runs then, and its exit code.
    #[rustfmt::skip]
    let table = [
        ("new",  1, foreign,                                         1),
        ("also", 1, fixture.create("also"),                          0),
        ("copy", 4, fixture.create("copy"),                          0),
        ("copy", 4, "backup verify copy".to_owned(),                 0),
        ("copy", 4, "backup delete copy --yes --above 1".to_owned(), 0),
        ("copy", 4, "backup delete copy --yes".to_owned(),           0),
    ];
    for (place, first, line, code) in table {
        fixture.fresh_copy();
        let port = fixture.federation.nodes[0].admin;
        let between = Mutex::new(Some(fixture.shell.command(&words(&line))));
        let (ended, codes) = std::sync::mpsc::channel();
        let proxy = MockServer::start(move |path| {
            if let Some(mut command) =
                between.lock().take_if(|_| path == format!("/blocks?from={first}"))
            {
                ended.send(command.output().unwrap().status.code()).unwrap();
            }
            let agent = ureq::Agent::from(ureq::Agent::config_builder().proxy(None).build());
            let mut answer = agent.get(format!("http://127.0.0.1:{port}{path}")).call().unwrap();
            let body = answer.body_mut().read_to_vec().unwrap();
            (answer.headers().clone(), body).into_response()
        });
        let created = fixture.value(&format!("backup create --to {place} --admin {}", proxy.url));
        assert_eq!((codes.try_recv(), &created["height"]), (Ok(Some(code)), &json!(4)), "{line}");
        fixture.assert_whole(place, &line);
    }
}

#[test]
fn a_restore_says_the_time_of_its_last_block_and_how_it_read_the_flag() {
    let fixture = Fixture::new("backup-times");
    let second = fixture.value("backup verify whole --to-height 2");
    let (time, local) = (text(&second, "time"), text(&second, "time").trim_end_matches('Z'));
    // The time; the blocks; whether the backup ends before it; whether it lacks a zone.
    #[rustfmt::skip]
    let table = [
        (time.to_owned(),                2, false, false),
        (local.to_owned(),               2, false, true),
        (format!("{local}[-01:00]"),     3, true,  false),
        ("2999-03-01T12:00".to_owned(),  3, true,  true),
    ];
    for (at, (time, blocks, is_past, lacks_zone)) in table.into_iter().enumerate() {
        let line = format!("-o json backup restore whole --data data-{at} --to-time {time}");
        let done = fixture.shell.run(&words(&line));
        let said = String::from_utf8(done.stderr).unwrap();
        let restored: Value = serde_json::from_slice(&done.stdout).expect(&said);
        assert_eq!(
            (&restored["blocks"], &restored["ends_before_time"]),
            (&json!(blocks), &json!(is_past))
        );
        assert_eq!(restored["time"] == second["time"], blocks == 2, "{time}");
        let notes = (said.contains("ends before --to-time"), said.contains("read as UTC"));
        assert_eq!(notes, (is_past, lacks_zone), "{time}: {said}");
    }
    for flag in ["query assets --until", "query assets --since", "backup verify whole --to-time"] {
        let said = fixture.shell.fails(2, &words(&format!("{flag} {local}[Mars/Olympus]")));
        assert!(said.contains("does not know the zone"), "{said}");
        let said = fixture.shell.run(&words(&format!("{flag} {local}"))).stderr;
        assert!(
            String::from_utf8(said).unwrap().contains(&format!("read as UTC: {time}")),
            "{flag}"
        );
    }
}

#[test]
fn a_missing_bucket_is_not_taken_for_a_missing_backup() {
    let scratch = Scratch::new("backup-bucket");
    for (code, expected) in [("NoSuchKey", "has no backup"), ("NoSuchBucket", "no such bucket")] {
        let body = format!("<Error><Code>{code}</Code><Message>Not found</Message></Error>");
        let server =
            MockServer::start(move |_| (StatusCode::NOT_FOUND, body.clone()).into_response());
        let mut list = Shell::at(&scratch.0, 1).command(&words("backup list s3://backups/bikes"));
        list.env_clear().env("AWS_ENDPOINT_URL", &server.url);
        list.envs([("AWS_ACCESS_KEY_ID", "key"), ("AWS_SECRET_ACCESS_KEY", "secret")]);
        let said = String::from_utf8(list.output().unwrap().stderr).unwrap();
        assert!(said.contains(expected), "{said}");
    }
}
