//! Finds the settings for object stores where the tools of the clouds look for them: in environment
//! variables, and for S3 in the profiles of `aws configure`. Without credentials, the client asks the
//! cloud for those of the machine or pod.

mod aws;
mod azure;

use std::{collections::BTreeMap, env, fs};

use serde_json::Value;

use crate::Error;

/// Settings by the names of their environment variables. None is empty.
pub(super) type Variables = BTreeMap<String, String>;

/// The protocol of an object store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cloud {
    Aws,
    Google,
    Azure,
}

impl Cloud {
    pub(super) fn of_scheme(scheme: &str) -> Option<Self> {
        match scheme {
            "s3" | "s3a" => Some(Self::Aws),
            "gs" => Some(Self::Google),
            "az" | "azure" | "abfs" | "abfss" => Some(Self::Azure),
            _ => None,
        }
    }

    /// The settings of the client.
    pub(super) fn settings(self, place: &url::Url) -> Result<Variables, Error> {
        let all = env::vars_os().filter_map(|(name, value)| {
            Some((name.into_string().ok()?, value.into_string().ok()?))
        });
        let mut settings: Variables = all.filter(|(_, value)| !value.is_empty()).collect();
        let prefixes: &[&str] = match self {
            Self::Aws => {
                aws::complete(&mut settings)?;
                &["AWS_"]
            }
            Self::Google => {
                check_google(&settings)?;
                &["GOOGLE_", "GCE_"]
            }
            Self::Azure => {
                // `CONTAINER@ACCOUNT.…` names its account, and the variables of `az` may be another's.
                if place.username().is_empty() {
                    azure::complete(&mut settings);
                }
                &["AZURE_"]
            }
        };
        settings.retain(|name, _| prefixes.iter().any(|prefix| name.starts_with(prefix)));
        if settings.iter().any(|(name, value)| {
            let is_address = name.contains("ENDPOINT") || name == "GOOGLE_BASE_URL";
            is_address && value.to_ascii_lowercase().starts_with("http://")
        }) {
            settings.insert("allow_http".to_owned(), "true".to_owned());
        }
        Ok(settings)
    }
}

/// Sets the first of `names`, unless one of them is set.
fn set_default(settings: &mut Variables, names: &[&str], value: Option<String>) {
    if !has_any(settings, names) {
        settings.extend(value.map(|value| (names[0].to_owned(), value)));
    }
}

fn has_any(settings: &Variables, names: &[&str]) -> bool {
    names.iter().any(|name| settings.contains_key(*name))
}

/// Fails for a type of credentials file that the client would report as malformed.
fn check_google(settings: &Variables) -> Result<(), Error> {
    let has_other = settings
        .keys()
        .any(|name| name.starts_with("GOOGLE_SERVICE_ACCOUNT") || name == "GOOGLE_BEARER_TOKEN");
    let path = settings.get("GOOGLE_APPLICATION_CREDENTIALS").filter(|_| !has_other);
    let file = path.and_then(|path| serde_json::from_slice::<Value>(&fs::read(path).ok()?).ok());
    match file.as_ref().and_then(|file| file["type"].as_str()) {
        None | Some("service_account" | "authorized_user") => Ok(()),
        Some(other) => Err(Error::GoogleCredentials(other.to_owned())),
    }
}
