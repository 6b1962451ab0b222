//! Finds credentials for object stores where the tools of the clouds look for them: in environment
//! variables, and for S3 in the profiles of `aws configure`. Without any, the client asks the cloud
//! for those of the machine or pod.

use std::{env, path::PathBuf};

use cairn_base::text;

use crate::Error;

/// The options of the client for the scheme of a URL.
pub(super) fn options(scheme: &str) -> Result<Vec<(String, String)>, Error> {
    let prefixes: &[&str] = match scheme {
        "s3" | "s3a" => &["AWS_"],
        "gs" => &["GOOGLE_"],
        _ => &["AZURE_"],
    };
    let is_ours = |name: &str| prefixes.iter().any(|prefix| name.starts_with(prefix));
    let variables = env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
    let mut options: Vec<_> =
        variables.filter(|(name, value)| is_ours(name) && !value.is_empty()).collect();
    let has = |options: &[(String, String)], name: &str| options.iter().any(|it| it.0 == name);
    if scheme.starts_with("s3") {
        let known = ["AWS_ACCESS_KEY_ID", "AWS_WEB_IDENTITY_TOKEN_FILE"];
        if !known.iter().any(|name| has(&options, name)) {
            options.extend(of_profile(&options)?);
        }
        if !has(&options, "AWS_REGION") && !has(&options, "AWS_DEFAULT_REGION") {
            options.push(("AWS_REGION".to_owned(), "us-east-1".to_owned()));
        }
    }
    if options.iter().any(|(name, value)| {
        name.contains("ENDPOINT") && value.to_ascii_lowercase().starts_with("http://")
    }) {
        options.push(("allow_http".to_owned(), "true".to_owned()));
    }
    Ok(options)
}

/// The keys and the region of the profile that `AWS_PROFILE` names, or of `default`.
fn of_profile(options: &[(String, String)]) -> Result<Vec<(String, String)>, Error> {
    let value = |name: &str| options.iter().find(|it| it.0 == name).map(|it| it.1.clone());
    let home = env::var_os("HOME").map(PathBuf::from).unwrap_or_default();
    let profile = value("AWS_PROFILE");
    let name = profile.as_deref().unwrap_or("default");
    let files = [
        (value("AWS_SHARED_CREDENTIALS_FILE"), ".aws/credentials", name.to_owned()),
        (value("AWS_CONFIG_FILE"), ".aws/config", format!("profile {name}")),
    ];
    let mut found = Vec::new();
    for (file, usual, section) in files {
        let path = file.map_or_else(|| home.join(usual), PathBuf::from);
        if let Ok(text) = text::read(&path) {
            found.extend(section_of(&text, &[&section, name]));
        }
    }
    if profile.is_some() && !found.iter().any(|(name, _)| name == "aws_access_key_id") {
        return Err(Error::AwsProfile(name.to_owned()));
    }
    Ok(found)
}

/// The settings of a section that concern credentials and the region.
fn section_of(text: &str, names: &[&str]) -> Vec<(String, String)> {
    let wanted = ["aws_access_key_id", "aws_secret_access_key", "aws_session_token", "region"];
    let (mut inside, mut found) = (false, Vec::new());
    for line in text.lines().map(str::trim) {
        if let Some(section) = line.strip_prefix('[').and_then(|it| it.strip_suffix(']')) {
            inside = names.contains(&section.trim());
        } else if let Some((name, value)) = line.split_once('=').filter(|_| inside) {
            let name = name.trim().to_ascii_lowercase();
            if wanted.contains(&&*name) {
                found.push((name, value.trim().to_owned()));
            }
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_profile_has_keys_and_a_region() {
        let text = "# keys\r\n[default]\r\naws_access_key_id=A\r\n\r\n[ work ]\r\nAWS_ACCESS_KEY_ID = B\r\naws_secret_access_key = s=/+\r\noutput = json\r\nregion = eu-central-1\r\n";
        let pairs = |names: &[&str]| {
            let found = section_of(text, names).into_iter();
            found.map(|(name, value)| format!("{name}:{value}")).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(pairs(&["default"]), "aws_access_key_id:A");
        let work = "aws_access_key_id:B aws_secret_access_key:s=/+ region:eu-central-1";
        assert_eq!(pairs(&["profile work", "work"]), work);
        assert_eq!(pairs(&["other"]), "");
    }
}
