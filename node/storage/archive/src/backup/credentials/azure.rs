//! Translates the variables of `az` into those of the client, which take precedence.

use super::{Variables, has_any, set_default};

const ACCOUNT: &str = "AZURE_STORAGE_ACCOUNT_NAME";
const KEYS: &[&str] =
    &["AZURE_STORAGE_ACCOUNT_KEY", "AZURE_STORAGE_ACCESS_KEY", "AZURE_STORAGE_MASTER_KEY"];
const SIGNATURES: &[&str] = &["AZURE_STORAGE_SAS_TOKEN", "AZURE_STORAGE_SAS_KEY"];

pub(super) fn complete(settings: &mut Variables) {
    // The variables of `az` may be those of another account.
    if has_any(settings, &[ACCOUNT]) {
        return;
    }
    let connection = settings.remove("AZURE_STORAGE_CONNECTION_STRING").unwrap_or_default();
    let part = |name: &str| {
        let mut parts = connection.split(';').filter_map(|part| part.trim().split_once('='));
        parts.find(|it| it.0.eq_ignore_ascii_case(name)).map(|it| it.1.to_owned())
    };
    let endpoint = part("BlobEndpoint").or_else(|| {
        let scheme = part("DefaultEndpointsProtocol").unwrap_or_else(|| "https".to_owned());
        Some(format!("{scheme}://{}.blob.{}", part("AccountName")?, part("EndpointSuffix")?))
    });
    // A connection string with a signature names the account only in its endpoint.
    let of_endpoint =
        || Some(endpoint.as_ref()?.split_once("://")?.1.split('.').next()?.to_owned());
    let (account, key) = match part("AccountName").or_else(of_endpoint) {
        Some(account) => (Some(account), part("AccountKey")),
        None => (settings.remove("AZURE_STORAGE_ACCOUNT"), settings.remove("AZURE_STORAGE_KEY")),
    };
    set_default(settings, &[ACCOUNT], account);
    set_default(settings, KEYS, key);
    set_default(settings, SIGNATURES, part("SharedAccessSignature"));
    set_default(settings, &["AZURE_STORAGE_ENDPOINT", "AZURE_ENDPOINT"], endpoint);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_string_names_account_and_server() {
        for connection in [
            "DefaultEndpointsProtocol=https;AccountName=own;AccountKey=a==;EndpointSuffix=example",
            "BlobEndpoint=https://own.blob.example;SharedAccessSignature=sv=1&sig=a",
        ] {
            let mut settings = Variables::from([(
                "AZURE_STORAGE_CONNECTION_STRING".to_owned(),
                connection.to_owned(),
            )]);
            complete(&mut settings);
            assert_eq!(settings[ACCOUNT], "own");
            assert_eq!(settings["AZURE_STORAGE_ENDPOINT"], "https://own.blob.example");
        }
    }
}
