//! Builds the client of an object store: whom it trusts, which requests avoid the proxy, and how long a
//! request may take.

use std::{fs, io, net::IpAddr, str::FromStr, time::Duration};

use async_trait::async_trait;
use object_store::{
    Certificate, ClientOptions, Error, ObjectStore, Result as StoreResult,
    aws::AmazonS3Builder,
    azure::MicrosoftAzureBuilder,
    client::{
        HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse,
        HttpService, ReqwestConnector,
    },
    gcp::GoogleCloudStorageBuilder,
};

use crate::backup::credentials::{Cloud, Variables};

/// A request fails when the server has sent nothing for this long.
const SILENCE_MAX: Duration = Duration::from_secs(30);
/// The slowest upload, in bytes a second. TCP reports a dead line earlier.
const UPLOAD_RATE_MIN: u64 = 4_000;
/// A service for credentials is on the same machine, or does not exist.
const LOCAL_CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// Variables with the address of a service for credentials.
const CREDENTIAL_SERVICES: [&str; 7] = [
    "AWS_CONTAINER_CREDENTIALS_FULL_URI",
    "AWS_METADATA_ENDPOINT",
    "AZURE_IDENTITY_ENDPOINT",
    "AZURE_MSI_ENDPOINT",
    "GCE_METADATA_HOST",
    "GCE_METADATA_IP",
    "GCE_METADATA_ROOT",
];

pub(super) fn build(
    cloud: Cloud,
    url: &str,
    settings: &Variables,
) -> StoreResult<Box<dyn ObjectStore>> {
    let options = options(settings)?;
    let connector = Connector::new(settings);
    // The builders have the same methods, and no common trait.
    macro_rules! built {
        ($builder:ty) => {{
            let builder = <$builder>::new().with_url(url).with_client_options(options);
            let builder =
                known(settings).fold(builder, |it, (key, value)| it.with_config(key, value));
            Box::new(builder.with_http_connector(connector).build()?)
        }};
    }
    Ok(match cloud {
        Cloud::Aws => built!(AmazonS3Builder),
        Cloud::Google => built!(GoogleCloudStorageBuilder),
        Cloud::Azure => built!(MicrosoftAzureBuilder),
    })
}

/// The settings that a builder has keys for.
fn known<Key: FromStr>(settings: &Variables) -> impl Iterator<Item = (Key, &String)> {
    settings.iter().filter_map(|(name, value)| Some((name.to_lowercase().parse().ok()?, value)))
}

fn options(settings: &Variables) -> StoreResult<ClientOptions> {
    let mut options = ClientOptions::new().with_timeout_disabled();
    // A limit for whole requests replaces that for silence.
    if !["AWS_TIMEOUT", "AZURE_TIMEOUT", "GOOGLE_TIMEOUT"]
        .iter()
        .any(|it| settings.contains_key(*it))
    {
        options = options.with_read_timeout(SILENCE_MAX);
    }
    let Some(path) = settings.get("AWS_CA_BUNDLE") else { return Ok(options) };
    let fail = |why: String| failure(format!("the CA bundle {path} {why}"));
    let text = fs::read(path).map_err(|error| fail(format!("cannot be read: {error}")))?;
    let certificates = Certificate::from_pem_bundle(&text).unwrap_or_default();
    if certificates.is_empty() {
        return Err(fail("has no certificate in PEM".to_owned()));
    }
    Ok(certificates.into_iter().fold(options, ClientOptions::with_root_certificate))
}

fn failure(why: String) -> Error {
    Error::Generic { store: "HTTP", source: why.into() }
}

#[derive(Clone, Debug)]
struct Connector {
    /// Host and port of each service for credentials that a variable names.
    credential_services: Vec<String>,
    region: Option<String>,
}

impl Connector {
    fn new(settings: &Variables) -> Self {
        let urls = CREDENTIAL_SERVICES.iter().filter_map(|name| settings.get(*name));
        let authorities =
            urls.filter_map(|url| url.trim_start_matches("http://").split('/').next());
        let credential_services = authorities.map(str::to_owned).collect();
        Self { credential_services, region: settings.get("AWS_REGION").cloned() }
    }

    /// Whether a request gets credentials in plain text. A proxy would see them, or answer with its own.
    fn asks_for_credentials(&self, request: &HttpRequest) -> bool {
        let uri = request.uri();
        let authority = uri.authority().filter(|_| uri.scheme_str() == Some("http"));
        authority.is_some_and(|authority| {
            is_metadata_host(authority.host())
                || self.credential_services.iter().any(|it| it == authority.as_str())
        })
    }
}

fn is_metadata_host(host: &str) -> bool {
    match host.trim_matches(['[', ']']).parse() {
        Ok(IpAddr::V4(address)) => address.is_link_local(),
        Ok(IpAddr::V6(address)) => address.segments().starts_with(&[0xfd00, 0xec2]),
        Err(_) => host == "metadata.google.internal",
    }
}

/// `object_store` sends its requests through reqwest, so buckets cannot use `cairn_base::http`.
impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> StoreResult<HttpClient> {
        let direct = reqwest::Client::builder().no_proxy().tls_certs_only([]);
        let direct = direct.connect_timeout(LOCAL_CONNECT_TIMEOUT).timeout(SILENCE_MAX).build();
        let usual = ReqwestConnector::default();
        Ok(HttpClient::new(Transport {
            connector: self.clone(),
            direct: HttpClient::new(direct.map_err(|error| failure(error.to_string()))?),
            downloads: usual.connect(options)?,
            // The server is silent until an upload has ended.
            uploads: usual.connect(&options.clone().with_read_timeout_disabled())?,
        }))
    }
}

#[derive(Debug)]
struct Transport {
    connector: Connector,
    direct: HttpClient,
    downloads: HttpClient,
    uploads: HttpClient,
}

impl Transport {
    async fn upload(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let seconds = request.body().content_length() as u64 / UPLOAD_RATE_MIN;
        let exchange = async {
            let (head, body) = self.uploads.execute(request).await?.into_parts();
            Ok(HttpResponse::from_parts(head, body.bytes().await?.into()))
        };
        let ended =
            tokio::time::timeout(SILENCE_MAX + Duration::from_secs(seconds), exchange).await;
        ended.map_err(|elapsed| HttpError::new(HttpErrorKind::Timeout, io::Error::from(elapsed)))?
    }

    /// Fails if S3 has refused a request, and names another region. The client would drop that header.
    fn check_region(&self, response: &HttpResponse) -> Result<(), HttpError> {
        let named = response.headers().get("x-amz-bucket-region").and_then(|it| it.to_str().ok());
        match (response.status().as_u16(), named, &self.connector.region) {
            (301 | 400, Some(right), Some(used)) if right != used => {
                let why = format!("the bucket is not in {used}: set AWS_REGION={right}");
                Err(HttpError::new_boxed(HttpErrorKind::Unknown, why.into()))
            }
            (301, None, Some(used)) => {
                let why = format!("the bucket is not in {used}: set AWS_REGION to its region");
                Err(HttpError::new_boxed(HttpErrorKind::Unknown, why.into()))
            }
            _ => Ok(()),
        }
    }
}

#[async_trait]
impl HttpService for Transport {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        if self.connector.asks_for_credentials(&request) {
            return self.direct.execute(request).await;
        }
        let response = match request.body().content_length() {
            0 => self.downloads.execute(request).await?,
            _ => self.upload(request).await?,
        };
        self.check_region(&response).map(|()| response)
    }
}

#[cfg(test)]
mod tests {
    use object_store::ClientConfigKey;

    use super::*;

    #[test]
    fn the_metadata_hosts_of_the_clouds_are_known() {
        let known =
            "169.254.169.254 169.254.170.2 169.254.170.23 [fd00:ec2::23] metadata.google.internal";
        assert!(known.split(' ').all(is_metadata_host));
        assert!(
            !"10.0.0.1 [fd00::1] minio.internal 169.254.example".split(' ').any(is_metadata_host)
        );
    }

    #[test]
    fn only_silence_ends_a_download() {
        let options = options(&Variables::new()).unwrap();
        assert_eq!(options.get_config_value(&ClientConfigKey::Timeout), None);
        assert_eq!(options.get_config_value(&ClientConfigKey::ReadTimeout).unwrap(), "30s");
    }
}
