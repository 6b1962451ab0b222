//! `cairn dev`: runs a federation on this machine, with one process for each validator.

mod children;
pub mod genesis;
mod layout;
pub mod logs;
mod observers;
mod servers;
mod stop;

use std::{
    fs::File,
    io::Write,
    net::TcpListener,
    path::{Path, PathBuf},
};

use clap::{Args, Subcommand};
use serde_json::json;

pub use self::layout::{admin_ports, is_config};
use self::{
    layout::{DevOptions, ValidatorHome},
    servers::Servers,
};
use cairn_base::exit::{ExitCode, Failure};
use cairn_console::{
    Output, note,
    print::{self, Printed},
};
use cairn_server::config::{OrderKind, StoreKind};
use cairn_sink::DevSql;

/// Run a federation on this machine, to try it out.
/// Run a federation on this machine, to try it out
#[derive(Debug, Args)]
#[command(
    args_conflicts_with_subcommands = true,
    after_help = "\
Validator i, counted from 0, listens on 127.0.0.1: API on base+10*i, second WebSocket port on +1,
admin on +2, mesh on +3. All data is in the directory; the next start continues the chain.
Logs are in DIR/NAME/node.log.

Examples:
  cairn dev
  cairn dev --validators 7 --data ./seven --base-port 20000
  cairn dev stop                                             ends it, from another terminal
  cairn dev --observers 2                                    two more that follow without a vote
  cairn dev --order direct                                   no log: proposers order the batches
  cairn dev --order tikv --store tikv                        log and state in TiKV
  CAIRN_TRACES_ENDPOINT=http://127.0.0.1:4318 cairn dev      sends traces to OpenTelemetry
  kill -9 $(cat DIR/validator-2/pid)                         kills one; the others continue
  cairn node --config DIR/validator-2/cairn.toml             starts it again"
)]
pub struct Arguments {
    #[command(subcommand)]
    command: Option<DevCommand>,
    /// Number of validators [default: 4, or as many as DIR was created with]
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=100))]
    validators: Option<u16>,
    /// Number of observers, on the ports after the validators [default: as many as DIR has]
    #[arg(long, value_parser = clap::value_parser!(u16).range(0..=32))]
    observers: Option<u16>,
    /// 1 or 2 for the rules of earlier programs; validators never change in 1 [default: 3, or the one
    /// that DIR was created with]
    #[arg(long, value_parser = genesis::protocol_number())]
    protocol: Option<u16>,
    /// Directory for all data [default: cairn/dev in the user's data directory]
    #[arg(long, env = "CAIRN_DEV_DATA", value_name = "DIR")]
    data: Option<PathBuf>,
    /// First port [default: 9984, or the one that DIR was last used with]
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..))]
    base_port: Option<u16>,
    /// Log that orders the transactions [default: raft, or the one that DIR was created with]
    #[arg(long, value_enum)]
    order: Option<OrderKind>,
    /// Store for blocks and state [default: embedded, or the one that DIR was created with]
    #[arg(long, value_enum)]
    store: Option<StoreKind>,
    /// PD of a running TiKV cluster; without it, tikv starts PD and three stores
    #[arg(long, env = "CAIRN_DEV_PD", value_name = "HOST:PORT")]
    pd: Option<String>,
    /// Also start a PostgreSQL that has the ledger as tables, on port base+5
    #[arg(long)]
    sql: bool,
}

#[derive(Debug, Subcommand)]
enum DevCommand {
    /// End the cairn dev that runs on a directory; the next start continues the chain
    #[command(after_help = "Example:\n  cairn dev stop --data cairn-dev")]
    Stop {
        /// Its directory [default: cairn/dev in the user's data directory]
        #[arg(long, env = "CAIRN_DEV_DATA", value_name = "DIR")]
        data: Option<PathBuf>,
    },
}

/// Runs the federation until Ctrl-C, or stops it.
pub fn run(arguments: &Arguments, output: Output) -> Result<Printed, Failure> {
    if let Some(DevCommand::Stop { data }) = &arguments.command {
        return stop::run(&data.clone().unwrap_or_else(default_directory));
    }
    let directory = arguments.data.clone().unwrap_or_else(default_directory);
    if arguments.data.is_none() {
        note!("everything is kept in {}", directory.display());
    }
    let (order, store) = kinds(arguments, &directory)?;
    let mut plan = DevOptions {
        validators: arguments.validators,
        observers: arguments.observers.unwrap_or_else(|| observers::count(&directory)),
        protocol: arguments.protocol,
        base_port: arguments
            .base_port
            .or(layout::base_port(&directory))
            .unwrap_or(layout::BASE_PORT),
        order,
        store,
        pd: arguments.pd.as_deref(),
    };
    let validators = layout::count(&directory, &plan)?;
    layout::check(validators, &plan)?;
    observers::check(&directory, &plan)?;
    std::fs::create_dir_all(&directory).map_err(|error| {
        Failure::new(
            ExitCode::DataDirectory,
            format!("cannot make {}: {error}; --data names another", directory.display()),
        )
    })?;
    let _alone = lock(&directory)?;
    check_ports(&layout::all_homes(&directory, validators, &plan))?;
    let mut sql = arguments.sql.then(|| DevSql::start(&directory, plan.base_port)).transpose()?;
    let in_tikv = order == OrderKind::Tikv || store == StoreKind::Tikv;
    // Dropped last: the validators must exit before their store does.
    let servers = if in_tikv && plan.pd.is_none() {
        Some(Servers::start(&directory.join("tikv"), layout::port_after(validators, &plan))?)
    } else {
        None
    };
    if let Some(servers) = &servers {
        plan.pd = Some(&servers.pd);
    }
    let homes = layout::create_files(&directory, &plan)?;
    children::supervise(&homes, || {
        if let Some(sql) = &mut sql {
            sql.follow(homes.iter().take(validators.into()).map(|home| home.ports()[0].1))?;
        }
        let _ = print::out(&addresses(&homes, sql.as_ref(), output));
        let _ = print::out("ready\n");
        Ok(())
    })?;
    Ok(Printed::nothing())
}

fn addresses(homes: &[ValidatorHome], sql: Option<&DevSql>, output: Output) -> String {
    if output == Output::Table {
        let (port, sql) =
            (homes[0].ports()[0].1, sql.map(DevSql::instructions).unwrap_or_default());
        return format!("explorer: http://127.0.0.1:{port}\n\n{sql}{}", urls_table(homes));
    }
    let mut json = urls_json(homes);
    if let Some(sql) = sql {
        json["database"] = sql.url().into();
    }
    format!("{json:#}\n")
}

/// The log and the store to use. If the chain exists, options that differ from it are an error.
fn kinds(arguments: &Arguments, directory: &Path) -> Result<(OrderKind, StoreKind), Failure> {
    let Some((order, store)) = layout::kinds(directory) else {
        let order = arguments.order.unwrap_or(OrderKind::Raft);
        return Ok((order, arguments.store.unwrap_or(StoreKind::Embedded)));
    };
    if arguments.order.unwrap_or(order) == order && arguments.store.unwrap_or(store) == store {
        return Ok((order, store));
    }
    Err(Failure::new(
        ExitCode::DataDirectory,
        format!(
            "the chain in {} was made with --order {order} --store {store}; leave them out, or name another place with --data",
            directory.display()
        ),
    ))
}

/// `$XDG_DATA_HOME/cairn/dev`, as the XDG base directory specification has it, or `./cairn-dev`.
fn default_directory() -> PathBuf {
    let absolute =
        |name: &str| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    absolute("XDG_DATA_HOME")
        .or_else(|| absolute("HOME").map(|home| home.join(".local/share")))
        .map_or_else(|| PathBuf::from("cairn-dev"), |data| data.join("cairn/dev"))
}

/// Has the process id of the `cairn dev` that has locked it.
fn lock_file(directory: &Path) -> PathBuf {
    directory.join(".lock")
}

/// Locks the directory: two instances would overwrite each other's files.
fn lock(directory: &Path) -> Result<File, Failure> {
    let path = lock_file(directory);
    let fail = |why: String| Failure::new(ExitCode::DataDirectory, why);
    let mut file = File::options()
        .write(true)
        .create(true)
        .truncate(false)
        .open(&path)
        .map_err(|error| fail(format!("cannot write in {}: {error}", directory.display())))?;
    file.try_lock().map_err(|_| {
        fail(format!(
            "another cairn dev uses {}; end it, or choose another directory with --data",
            directory.display()
        ))
    })?;
    let written = file.set_len(0).and_then(|()| writeln!(file, "{}", std::process::id()));
    written.map_err(|error| fail(format!("cannot write in {}: {error}", directory.display())))?;
    Ok(file)
}

/// Fails with the name of the port if one is in use.
fn check_ports(homes: &[ValidatorHome]) -> Result<(), Failure> {
    for home in homes {
        for (what, port) in home.ports() {
            if let Err(error) = TcpListener::bind(("127.0.0.1", port)) {
                return Err(Failure::new(
                    ExitCode::PortBusy,
                    format!(
                        "port {port} ({what} of {}) cannot be used: {error}; --base-port chooses others",
                        home.name
                    ),
                ));
            }
        }
    }
    Ok(())
}

fn urls_table(homes: &[ValidatorHome]) -> String {
    let mut rows = vec![["validator", "API", "admin", "directory"].map(str::to_owned).to_vec()];
    rows.extend(homes.iter().map(|home| {
        let [(_, api), _, (_, admin), _] = home.ports();
        vec![
            home.name.clone(),
            format!("http://127.0.0.1:{api}"),
            format!("http://127.0.0.1:{admin}"),
            home.directory.display().to_string(),
        ]
    }));
    print::table(&rows)
}

fn urls_json(homes: &[ValidatorHome]) -> serde_json::Value {
    let of = |home: &ValidatorHome| {
        let [(_, api), (_, events), (_, admin), (_, mesh)] = home.ports();
        json!({
            "name": home.name, "api": format!("http://127.0.0.1:{api}"),
            "api_events": format!("ws://127.0.0.1:{events}"),
            "admin": format!("http://127.0.0.1:{admin}"),
            "mesh": (!home.is_observer).then(|| format!("127.0.0.1:{mesh}")),
            "directory": home.directory,
        })
    };
    let all =
        |observers| Vec::from_iter(homes.iter().filter(|it| it.is_observer == observers).map(of));
    json!({ "validators": all(false), "observers": all(true) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_busy_port_is_reported_with_its_purpose() {
        let holder = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = holder.local_addr().unwrap().port();
        let homes = layout::homes(Path::new("/nowhere"), 1, port);
        let failure = check_ports(&homes).unwrap_err();
        assert_eq!(failure.code, ExitCode::PortBusy);
        assert!(
            failure.message.contains(&format!("port {port} (API of validator-0)")),
            "{failure}"
        );
    }

    #[test]
    fn the_table_lists_every_validator() {
        let text = urls_table(&layout::homes(Path::new("d"), 2, 9984));
        assert_eq!(
            text,
            "validator    API                    admin                  directory\n\
             validator-0  http://127.0.0.1:9984  http://127.0.0.1:9986  d/validator-0\n\
             validator-1  http://127.0.0.1:9994  http://127.0.0.1:9996  d/validator-1\n"
        );
    }
}
