//! Finds, initialises and starts the PostgreSQL of this machine.

use std::{
    cmp::Reverse,
    env,
    fs::{self, DirBuilder, File},
    io::{self, Write},
    os::unix::{
        fs::{DirBuilderExt, OpenOptionsExt, chown, symlink},
        process::CommandExt,
    },
    path::{Path, PathBuf},
    process::Command,
};

use cairn_base::{
    clock::random,
    exit::{ExitCode, Failure},
};

use super::child::{Child, last_lines, shell};

pub(super) const URL_FILE: &str = "database.url";

/// Folders with one installation for each version, and how their names begin: Debian, Homebrew, Red Hat.
const VERSIONED: [(&str, &str); 5] = [
    ("/usr/lib/postgresql", ""),
    ("/opt/homebrew/opt", "postgresql"),
    ("/usr/local/opt", "postgresql"),
    ("/home/linuxbrew/.linuxbrew/opt", "postgresql"),
    ("/usr", "pgsql-"),
];

/// PostgreSQL refuses root, so for root it runs as this user and group.
const NOBODY: u32 = 65534;

/// An interrupted run leaves no `data`. Without a password, every local user could run programs as this one.
const INITIALISE: &str = r#"rm -rf new && echo "$PASSWORD" |
    "$0" -U postgres -E UTF8 --no-locale --no-sync -A scram-sha-256 --pwfile=/dev/stdin new && mv new data"#;

const SETTINGS: [&str; 4] = [
    "--listen_addresses=127.0.0.1",
    "--unix_socket_directories=",
    "--max_prepared_transactions=100",
    "--search_path=public,cairn",
];

/// The folder with `initdb` and `postgres`.
pub(super) struct Installation(PathBuf);

impl Installation {
    /// The version that made the data in `directory`, else the newest.
    pub(super) fn find(directory: &Path) -> Result<Self, Failure> {
        let made_by = fs::read_to_string(directory.join("postgres/data/PG_VERSION")).ok();
        let made_by: Option<u32> = made_by.and_then(|text| text.trim().parse().ok());
        let found = folders().into_iter().filter(|it| it.join("initdb").is_file());
        let found = found.filter_map(|it| Some((version(&it)?, std::path::absolute(it).ok()?)));
        let found = found.filter(|(version, _)| made_by.is_none_or(|it| it == *version));
        found.min_by_key(|(version, _)| Reverse(*version)).map(|(_, it)| Self(it)).ok_or_else(|| {
            let version = made_by.map_or(String::new(), |it| format!(" {it}, which made its data"));
            let why = format!(
                "--sql needs PostgreSQL{version}, and finds none: install it with `apt-get install postgresql`, \
                 `dnf install postgresql-server` or `brew install postgresql@17`, or set CAIRN_DEV_POSTGRES to \
                 the folder with its initdb"
            );
            Failure::new(ExitCode::Config, why)
        })
    }

    /// Returns the server once it accepts connections, and its URL.
    pub(super) fn start(&self, directory: &Path, port: u16) -> io::Result<(Child, String)> {
        let home = home(directory)?;
        let password_file = directory.join("postgres.password");
        let is_new = !home.join("data").exists();
        if is_new {
            write_private(&password_file, &hex::encode(random::<12>()))?;
        }
        let password = fs::read_to_string(&password_file)
            .map_err(|error| io::Error::other(format!("{}: {error}", password_file.display())))?;
        if is_new {
            let mut initdb = as_owner(shell(INITIALISE, &self.0.join("initdb")), &home);
            let made = initdb.env("PASSWORD", password.trim()).output()?;
            if !made.status.success() {
                return Err(last_lines(&made.stderr));
            }
        }
        let mut command = as_owner(Child::command(&self.0.join("postgres")), &home);
        command.args(["-D", "data", "-p", &port.to_string()]).args(SETTINGS);
        let server = Child::start("PostgreSQL", command, directory.join("postgres.log"))?;
        server.wait_until(|id| {
            let state = fs::read_to_string(home.join("data/postmaster.pid")).unwrap_or_default();
            state.starts_with(&format!("{id}\n")) && state.trim_end().ends_with("\nready")
        })?;
        let url = format!("postgresql://postgres:{}@127.0.0.1:{port}/postgres", password.trim());
        write_private(&directory.join(URL_FILE), &url)?;
        Ok((server, url))
    }
}

fn folders() -> Vec<PathBuf> {
    if let Some(folder) = env::var_os("CAIRN_DEV_POSTGRES").filter(|it| !it.is_empty()) {
        return vec![folder.into()];
    }
    let versioned = VERSIONED.into_iter().flat_map(|(parent, prefix)| {
        let entries = fs::read_dir(parent).into_iter().flatten().flatten();
        entries.filter(move |it| it.file_name().to_string_lossy().starts_with(prefix))
    });
    let path = env::var_os("PATH").unwrap_or_default();
    versioned.map(|it| it.path().join("bin")).chain(env::split_paths(&path)).collect()
}

/// The major version.
fn version(folder: &Path) -> Option<u32> {
    let text = Command::new(folder.join("postgres")).arg("--version").output().ok()?.stdout;
    String::from_utf8_lossy(&text)
        .split(|c: char| !c.is_ascii_digit())
        .find_map(|it| it.parse().ok())
}

/// The folder of the server. If its user cannot enter `directory`, as below `/root`, that has only a link.
fn home(directory: &Path) -> io::Result<PathBuf> {
    let directory = directory.canonicalize()?;
    let link = directory.join("postgres");
    if let Ok(home) = link.canonicalize() {
        return Ok(home);
    }
    // The target of an earlier link may have been cleaned up.
    let _ = fs::remove_file(&link);
    let home = match as_owner(shell(":", Path::new("sh")), &directory).status() {
        Ok(_) => link.clone(),
        Err(_) => format!("/var/tmp/cairn-dev-{}", hex::encode(random::<8>())).into(),
    };
    DirBuilder::new().mode(0o700).create(&home)?;
    chown(&home, other_user(), other_user())?;
    if home != link {
        symlink(&home, link)?;
        let directory = directory.display();
        let home = home.display();
        let _ = writeln!(
            io::stderr(),
            "PostgreSQL runs as nobody, who cannot enter {directory}: its data is in {home}"
        );
    }
    Ok(home)
}

fn other_user() -> Option<u32> {
    rustix::process::geteuid().is_root().then_some(NOBODY)
}

fn as_owner(mut command: Command, folder: &Path) -> Command {
    command.current_dir(folder);
    if let Some(user) = other_user() {
        command.uid(user).gid(user);
    }
    command
}

fn write_private(path: &Path, line: &str) -> io::Result<()> {
    writeln!(
        File::options().write(true).create(true).truncate(true).mode(0o600).open(path)?,
        "{line}"
    )
}
