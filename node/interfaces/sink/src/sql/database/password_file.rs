//! libpq's password file, with lines `host:port:database:user:password`.

use super::{Parameters, Server};
use crate::sql::Error;

pub(super) fn find(parameters: &Parameters, server: &Server) -> Result<Option<String>, Error> {
    let Some(path) = parameters.file("passfile", ".pgpass") else { return Ok(None) };
    let text = std::fs::read_to_string(&path).map_err(|error| {
        Error::File(format!("cannot read the password file {}: {error}", path.display()))
    })?;
    let port = server.port.to_string();
    let user = parameters.get("user").unwrap_or_default();
    let of_host = |host| first_match(&text, [host, &port, parameters.database(), user]);
    let of_socket = || of_host("localhost").filter(|_| server.host.starts_with('/'));
    Ok(of_host(&server.host).or_else(of_socket))
}

pub(super) fn first_match(text: &str, wanted: [&str; 4]) -> Option<String> {
    let lines = text.lines().filter(|line| !line.starts_with('#')).map(fields);
    lines
        .filter(|fields| fields.iter().zip(wanted).all(|(it, wanted)| it == "*" || it == wanted))
        .find_map(|fields| fields.into_iter().nth(4))
}

fn fields(line: &str) -> Vec<String> {
    let mut fields = Vec::new();
    let mut field = String::new();
    let mut rest = line.chars();
    while let Some(character) = rest.next() {
        match character {
            ':' => fields.push(std::mem::take(&mut field)),
            '\\' => field.push(rest.next().unwrap_or('\\')),
            other => field.push(other),
        }
    }
    fields.push(field);
    fields
}
