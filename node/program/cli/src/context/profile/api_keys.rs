//! The API keys of flags, environment and profile, and the URLs that they belong to.

use cairn_base::exit::Failure;
use cairn_client::api_keys::{ApiKeys, PLAINTEXT_VARIABLE, is_bare, parse_plaintext, split_key};
use clap::Args;

use super::{Profile, Secret};
use crate::context::client::failure;

/// The credentials for validators.
#[derive(Clone, Debug, Default, Args)]
#[group(skip)]
pub(crate) struct KeyFlags {
    /// API keys, as URL=KEY,URL=KEY; with a single URL, the key alone is enough. Set them in the environment or the
    /// profile, since other users can see flags in the list of processes
    #[arg(long, env = "CAIRN_API_KEY", value_name = "KEY", hide_env_values = true)]
    api_key: Option<Secret>,
    /// Let credentials cross the network without TLS
    #[arg(long, env = PLAINTEXT_VARIABLE, value_parser = parse_plaintext)]
    plaintext: bool,
}

impl Profile {
    /// The keys for a command that uses these URLs. A URL that ends with `/key/KEY` adds its own.
    pub(crate) fn api_keys(&self, flags: &KeyFlags, urls: &[String]) -> Result<ApiKeys, Failure> {
        let plaintext = flags.plaintext || self.plaintext;
        let mut keys = match (flags.api_key.as_ref().filter(|it| !it.0.is_empty()), &self.api_key) {
            (Some(Secret(text)), _) => parse_keys(text, urls, plaintext)?,
            (None, Some(Secret(text))) if is_bare(text) => {
                parse_keys(text, &self.owners_of_key(urls)?, plaintext)?
            }
            (None, text) => parse_keys(text.as_ref().map_or("", |it| &it.0), urls, plaintext)?,
        };
        for url in urls {
            keys.take_from(url);
        }
        Ok(keys)
    }

    /// The URLs that a bare key in the profile can be meant for. It does not follow `--url` to another organisation.
    fn owners_of_key(&self, used: &[String]) -> Result<Vec<String>, Failure> {
        let own = match &self.shards {
            Some(path) => {
                super::shards::read_list(path)?.shards.into_iter().flat_map(|it| it.urls).collect()
            }
            None => self.urls.clone(),
        };
        let is_own = |url: &String| own.iter().any(|it| split_key(it).0 == split_key(url).0);
        Ok(if own.is_empty() || used.iter().all(is_own) { used.to_vec() } else { own })
    }
}

/// Reads a text with API keys, for a client of these URLs.
pub(crate) fn parse_keys(text: &str, urls: &[String], plaintext: bool) -> Result<ApiKeys, Failure> {
    ApiKeys::parse(text, urls, plaintext).map_err(|error| failure(error.into()))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    #[test]
    fn a_bare_key_in_a_profile_stays_with_the_url_of_the_profile() {
        for (own, used, entries) in [
            ("'https://a:1'", "https://a:1", Some("https://a:1=k")),
            ("'https://a:1'", "https://b:1", Some("https://a:1=k")),
            ("'https://a:1'", "https://a:1,https://b:1", Some("https://a:1=k")),
            ("", "https://b:1", Some("https://b:1=k")),
            ("", "https://a:1,https://b:1", None),
            ("'https://a:1', 'https://b:1'", "https://a:1,https://b:1", None),
            ("'https://a:1', 'https://b:1'", "https://c:1", None),
        ] {
            let profile = Profile::parse(&format!("urls = [{own}]\napi_key = 'k'"), Path::new(""));
            let urls = Vec::from_iter(used.split(',').map(str::to_owned));
            let keys = profile.unwrap().api_keys(&KeyFlags::default(), &urls);
            assert_eq!(keys.ok().map(|it| it.expose()).as_deref(), entries, "{own} {used}");
        }
    }
}
