//! Adds the profile of `aws configure` to the environment. A variable takes precedence over the profile.

use std::path::PathBuf;

use cairn_base::text;

use super::{Variables, has_any, set_default};
use crate::Error;

const ENDPOINTS: &[&str] = &["AWS_ENDPOINT_URL", "AWS_ENDPOINT", "AWS_ENDPOINT_URL_S3"];

/// Settings with which a profile names an identity that the client cannot assume.
const OTHER_IDENTITIES: &[&str] =
    &["role_arn", "sso_session", "sso_start_url", "credential_process"];

pub(super) fn complete(settings: &mut Variables) -> Result<(), Error> {
    let named = settings.get("AWS_PROFILE").cloned();
    let name = named.as_deref().unwrap_or("default");
    let config = read(settings, "AWS_CONFIG_FILE", ".aws/config");
    let keys = read(settings, "AWS_SHARED_CREDENTIALS_FILE", ".aws/credentials");
    let mut profile = section(&config, &[&format!("profile {name}"), name]);
    profile.extend(section(&keys, &[name]));
    let of_profile = |key: &str| profile.get(key).cloned();

    if !has_any(settings, &["AWS_ACCESS_KEY_ID", "AWS_WEB_IDENTITY_TOKEN_FILE"]) {
        if profile.contains_key("aws_access_key_id") {
            for key in ["aws_access_key_id", "aws_secret_access_key", "aws_session_token"] {
                let variable = key.to_ascii_uppercase();
                settings.remove(&variable);
                set_default(settings, &[&variable], of_profile(key));
            }
        } else if named.is_some() && (profile.is_empty() || has_any(&profile, OTHER_IDENTITIES)) {
            return Err(Error::AwsProfile(name.to_owned()));
        }
    }
    let region = settings.remove("AWS_DEFAULT_REGION").or_else(|| of_profile("region"));
    set_default(settings, &["AWS_REGION"], region.or_else(|| Some("us-east-1".to_owned())));
    set_default(settings, &["AWS_CA_BUNDLE"], of_profile("ca_bundle"));
    let metadata = settings.remove("AWS_EC2_METADATA_SERVICE_ENDPOINT");
    let metadata = metadata.map(|url| url.trim_end_matches('/').to_owned());
    set_default(settings, &["AWS_METADATA_ENDPOINT"], metadata);

    let services = of_profile("services").map(|it| section(&config, &[&format!("services {it}")]));
    let of_service = services.and_then(|mut it| it.remove("s3.endpoint_url"));
    set_default(settings, ENDPOINTS, of_service.or_else(|| of_profile("endpoint_url")));
    // Object Lock needs a checksum. Some other servers refuse one, so they get it when they ask for it.
    if !has_any(settings, ENDPOINTS) {
        set_default(settings, &["AWS_CHECKSUM_ALGORITHM"], Some("sha256".to_owned()));
    }
    Ok(())
}

/// The file that a variable names, or the usual one in the home directory. A missing file is empty.
fn read(settings: &Variables, variable: &str, usual: &str) -> String {
    let in_home = || settings.get("HOME").map(|home| PathBuf::from(home).join(usual));
    let path = settings.get(variable).map(PathBuf::from).or_else(in_home);
    path.and_then(|path| text::read(&path).ok()).unwrap_or_default()
}

/// The settings of the sections with these names. A setting that is indented below `s3 =` is `s3.NAME`.
fn section(text: &str, names: &[&str]) -> Variables {
    let mut inside = false;
    let mut found = Variables::new();
    let mut parent: Option<(String, usize)> = None;
    for line in text.lines().filter(|line| !line.trim_start().starts_with(['#', ';'])) {
        let indent = line.len() - line.trim_start().len();
        if let Some((title, _)) = line.trim().strip_prefix('[').and_then(|it| it.split_once(']')) {
            (inside, parent) = (names.contains(&title.replace('"', "").trim()), None);
        } else if let Some((name, value)) = line.split_once('=').filter(|_| inside) {
            let name = name.trim().to_ascii_lowercase();
            let value = value.trim().to_owned();
            parent = parent.filter(|(_, outer)| indent > *outer);
            match &parent {
                Some((outer, _)) => _ = found.insert(format!("{outer}.{name}"), value),
                None if value.is_empty() => parent = Some((name, indent)),
                None => _ = found.insert(name, value),
            }
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_section_has_its_own_settings() {
        let text = "# a = b\r\n[default]\r\nkey=A\r\n\r\n[ work ] # mine\r\nKEY = s=/+\r\ns3 =\r\n  region = inner\r\n; region = old\r\nregion = eu-central-1\r\n";
        let pairs = |name| {
            let found = section(text, &[name]).into_iter();
            found.map(|(name, value)| format!("{name}:{value}")).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(pairs("default"), "key:A");
        assert_eq!(pairs("work"), "key:s=/+ region:eu-central-1 s3.region:inner");
        assert_eq!(pairs("other"), "");
    }

    #[test]
    fn a_profile_names_its_server() {
        let file = std::env::temp_dir().join(format!("cairn-aws-{}", std::process::id()));
        let text = "[profile a]\nendpoint_url = all\n[profile b]\nendpoint_url = all\nservices = own\n[services own]\ns3 =\n  endpoint_url = only-s3\n";
        std::fs::write(&file, text).unwrap();
        for (profile, expected) in [("a", "all"), ("b", "only-s3")] {
            let given = [("AWS_CONFIG_FILE", file.to_str().unwrap()), ("AWS_PROFILE", profile)];
            let mut settings = Variables::from(given.map(|it| (it.0.to_owned(), it.1.to_owned())));
            complete(&mut settings).unwrap();
            assert_eq!(settings["AWS_ENDPOINT_URL"], expected);
        }
        std::fs::remove_file(file).unwrap();
    }

    #[test]
    fn only_amazon_gets_checksums_unasked() {
        for (variable, expected) in [("AWS_REGION", true), ("AWS_ENDPOINT_URL_S3", false)] {
            let mut settings = Variables::from([(variable.to_owned(), "any".to_owned())]);
            complete(&mut settings).unwrap();
            assert_eq!(settings.contains_key("AWS_CHECKSUM_ALGORITHM"), expected, "{variable}");
        }
    }
}
