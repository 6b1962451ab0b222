//! Runs a real Kubernetes API without nodes: etcd, kube-apiserver and kube-controller-manager on
//! free ports of 127.0.0.1. All servers end with the test process, however it ends.

use std::{
    fs::{self, File},
    net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    sync::{Mutex, OnceLock, mpsc},
    thread,
    time::Duration,
};

use cairn_testing::KillOnDrop;
use kube::{
    Client, Config,
    config::{KubeConfigOptions, Kubeconfig},
};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, KeyUsagePurpose, SanType,
};

/// How often a server is checked until it is ready, and how many times.
const ASK: Duration = Duration::from_millis(50);
const ASK_MAX: u32 = 2400;

/// Logs requests of ServiceAccounts, except for those of the controllers.
const AUDIT: &str = "\
apiVersion: audit.k8s.io/v1
kind: Policy
rules:
- {level: None, userGroups: ['system:serviceaccounts:kube-system']}
- {level: Metadata, userGroups: ['system:serviceaccounts'], omitStages: [RequestReceived]}
- {level: None}
";

/// The running servers.
pub(crate) struct Servers {
    /// Certificates, data and logs. Kept after the test, and removed at the next start.
    pub(crate) directory: PathBuf,
    /// The kubeconfig of an administrator.
    pub(crate) kubeconfig: PathBuf,
    /// The folder of the programs, including kubectl and helm.
    pub(crate) programs: PathBuf,
    etcd_port: u16,
    pub(crate) api_port: u16,
    children: Mutex<Children>,
    authority: Authority,
}

#[derive(Default)]
struct Children {
    etcd: Option<KillOnDrop>,
    api_server: Option<KillOnDrop>,
    controllers: Option<KillOnDrop>,
}

struct Authority {
    certificate: rcgen::Certificate,
    key: KeyPair,
}

/// The servers that all tests of this process share.
pub(crate) fn shared() -> &'static Servers {
    static SHARED: OnceLock<Servers> = OnceLock::new();
    SHARED.get_or_init(|| Servers::start("shared"))
}

/// Prefix of the servers' directories; the id of the test process follows.
const PREFIX: &str = "cairn-kubernetes-";

/// Shared servers are never dropped, so their directories are removed by the next test run.
fn remove_old_directories() {
    for entry in fs::read_dir(std::env::temp_dir()).unwrap().flatten() {
        let name = entry.file_name();
        let rest = name.to_str().and_then(|name| name.strip_prefix(PREFIX));
        let process = rest.and_then(|rest| rest.split('-').next()?.parse::<u32>().ok());
        if process.is_some_and(|process| !Path::new(&format!("/proc/{process}")).exists()) {
            let _ = fs::remove_dir_all(entry.path());
        }
    }
}

impl Servers {
    /// Starts separate servers, for a test that stops them.
    pub(crate) fn start(name: &str) -> Self {
        let programs = programs();
        remove_old_directories();
        let directory = std::env::temp_dir().join(format!("{PREFIX}{}-{name}", std::process::id()));
        let _ = fs::remove_dir_all(&directory);
        fs::create_dir_all(directory.join("log")).unwrap();
        fs::write(directory.join("audit.yaml"), AUDIT).unwrap();
        let authority = authority();
        let servers = Self {
            kubeconfig: directory.join("kubeconfig"),
            programs,
            etcd_port: free_port(),
            api_port: free_port(),
            children: Mutex::default(),
            authority,
            directory,
        };
        servers.write_certificates();
        servers.start_etcd();
        servers.start_api_server();
        servers.start_controllers();
        servers.wait("the default ServiceAccount", || {
            servers.kubectl(&["-n", "default", "get", "serviceaccount", "default"]).is_ok()
        });
        servers
    }

    /// A client with administrator permissions.
    pub(crate) async fn client(&self) -> Client {
        Client::try_from(self.config(None).await).unwrap()
    }

    /// The client configuration of a user in groups, or of the administrator for `None`.
    pub(crate) async fn config(&self, user: Option<(&str, &[&str])>) -> Config {
        let path = match user {
            None => self.kubeconfig.clone(),
            Some((user, groups)) => {
                let path = self.directory.join(format!("{}.kubeconfig", user.replace(':', "-")));
                fs::write(&path, self.kubeconfig_of(user, groups)).unwrap();
                path
            }
        };
        let file = Kubeconfig::read_from(path).unwrap();
        Config::from_custom_kubeconfig(file, &KubeConfigOptions::default()).await.unwrap()
    }

    /// Runs kubectl as administrator. Returns its output, or its error message.
    pub(crate) fn kubectl(&self, arguments: &[&str]) -> Result<String, String> {
        self.program("kubectl", arguments, None)
    }

    /// Runs `kubectl` with a manifest on its standard input.
    pub(crate) fn kubectl_with(&self, arguments: &[&str], input: &str) -> Result<String, String> {
        self.program("kubectl", arguments, Some(input))
    }

    /// Runs `helm` as administrator.
    pub(crate) fn helm(&self, arguments: &[&str]) -> Result<String, String> {
        self.program("helm", arguments, None)
    }

    /// Applies a manifest with Flux's library, as its kustomize-controller does.
    pub(crate) fn flux_apply(&self, manifest: &str) -> Result<String, String> {
        let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../e2e/servers/flux/build.sh");
        let place = Command::new(script).arg("--where").output().unwrap().stdout;
        let program = String::from_utf8(place).unwrap();
        assert!(Path::new(program.trim()).exists(), "`make kubernetes-build` builds {program}");
        self.program(program.trim(), &[self.kubeconfig.to_str().unwrap()], Some(manifest))
    }

    fn program(
        &self,
        name: &str,
        arguments: &[&str],
        input: Option<&str>,
    ) -> Result<String, String> {
        use std::io::Write;
        let mut child = Command::new(self.programs.join(name))
            .args(arguments)
            .env("KUBECONFIG", &self.kubeconfig)
            .env("HOME", &self.directory)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let mut stdin = child.stdin.take().unwrap();
        stdin.write_all(input.unwrap_or_default().as_bytes()).unwrap();
        drop(stdin);
        let output = child.wait_with_output().unwrap();
        let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).into_owned();
        if output.status.success() { Ok(text(output.stdout)) } else { Err(text(output.stderr)) }
    }

    /// Kills the API server. etcd keeps its data.
    pub(crate) fn kill_api_server(&self) {
        drop(self.children.lock().unwrap().api_server.take());
    }

    /// Starts the API server again on the same port, and waits until it is ready.
    pub(crate) fn start_api_server(&self) {
        let pki = self.directory.join("pki");
        let etcd = self.etcd_port;
        let file = |name: &str| pki.join(name).display().to_string();
        let child = self.spawn(
            "kube-apiserver",
            &[
                &format!("--etcd-servers=http://127.0.0.1:{etcd}"),
                "--bind-address=127.0.0.1",
                "--advertise-address=127.0.0.1",
                &format!("--secure-port={}", self.api_port),
                &format!("--tls-cert-file={}", file("apiserver.crt")),
                &format!("--tls-private-key-file={}", file("apiserver.key")),
                &format!("--client-ca-file={}", file("ca.crt")),
                "--service-cluster-ip-range=10.0.0.0/16",
                "--allow-privileged=true",
                "--authorization-mode=RBAC",
                // As in OpenShift.
                "--enable-admission-plugins=OwnerReferencesPermissionEnforcement",
                "--service-account-issuer=https://kubernetes.default.svc",
                &format!("--service-account-key-file={}", file("sa.pub")),
                &format!("--service-account-signing-key-file={}", file("sa.key")),
                "--endpoint-reconciler-type=none",
                "--profiling=false",
                &format!("--audit-policy-file={}", self.directory.join("audit.yaml").display()),
                &format!("--audit-log-path={}", self.audit_log().display()),
            ],
        );
        self.children.lock().unwrap().api_server = Some(KillOnDrop(child));
        self.wait("kube-apiserver", || self.kubectl(&["get", "--raw", "/readyz"]).is_ok());
    }

    /// The events of the audit log for ServiceAccounts outside of kube-system.
    pub(crate) fn audited(&self) -> Vec<serde_json::Value> {
        let text = fs::read_to_string(self.audit_log()).unwrap();
        text.lines().filter_map(|line| serde_json::from_str(line).ok()).collect()
    }

    fn audit_log(&self) -> PathBuf {
        self.directory.join("log/audit.jsonl")
    }

    /// Waits until all CRDs are established. Before a CRD has conditions, `kubectl wait` fails.
    pub(crate) fn wait_for_crds(&self) {
        let wait = ["wait", "--for=condition=Established", "crd", "--all"];
        self.wait("the CRDs", || self.kubectl(&wait).is_ok());
    }

    /// A kubeconfig with a token of a ServiceAccount.
    pub(crate) fn kubeconfig_of_account(&self, namespace: &str, account: &str) -> PathBuf {
        let token = self.kubectl(&["-n", namespace, "create", "token", account]).unwrap();
        let token = token.trim();
        let authority = self.directory.join("pki/ca.crt");
        let authority = authority.display();
        let port = self.api_port;
        let path = self.directory.join(format!("{account}.kubeconfig"));
        let text = format!(
            "apiVersion: v1\nkind: Config\ncurrent-context: test\n\
             clusters: [{{name: test, cluster: {{server: 'https://127.0.0.1:{port}', certificate-authority: {authority}}}}}]\n\
             users: [{{name: test, user: {{token: {token}}}}}]\n\
             contexts: [{{name: test, context: {{cluster: test, user: test}}}}]\n"
        );
        fs::write(&path, text).unwrap();
        path
    }

    /// Runs a program until the returned value is dropped.
    pub(crate) fn run(&self, program: &str, arguments: &[String], kubeconfig: &Path) -> KillOnDrop {
        let name = Path::new(program).file_name().unwrap().to_string_lossy().into_owned();
        let log = self.directory.join("log").join(format!("{name}.log"));
        let log = File::options().create(true).append(true).open(log).unwrap();
        let mut command = Command::new("setpriv");
        command
            .args(["--pdeathsig", "KILL", "--", program])
            .args(arguments)
            .env("KUBECONFIG", kubeconfig)
            .stdin(Stdio::null())
            .stdout(log.try_clone().unwrap())
            .stderr(log);
        KillOnDrop(spawn_with_process(command))
    }

    fn start_etcd(&self) {
        let port = self.etcd_port;
        let peers = free_port();
        let child = self.spawn(
            "etcd",
            &[
                &format!("--data-dir={}", self.directory.join("etcd").display()),
                // The data does not have to survive a power failure.
                "--unsafe-no-fsync",
                "--log-level=warn",
                &format!("--listen-client-urls=http://127.0.0.1:{port}"),
                &format!("--advertise-client-urls=http://127.0.0.1:{port}"),
                &format!("--listen-peer-urls=http://127.0.0.1:{peers}"),
                &format!("--initial-advertise-peer-urls=http://127.0.0.1:{peers}"),
                &format!("--initial-cluster=default=http://127.0.0.1:{peers}"),
            ],
        );
        self.children.lock().unwrap().etcd = Some(KillOnDrop(child));
        self.wait("etcd", || TcpStream::connect((Ipv4Addr::LOCALHOST, port)).is_ok());
    }

    fn start_controllers(&self) {
        let pki = self.directory.join("pki");
        let kubeconfig = self.directory.join("controllers.kubeconfig");
        fs::write(&kubeconfig, self.kubeconfig_of("system:kube-controller-manager", &[])).unwrap();
        let kubeconfig = kubeconfig.display();
        let child = self.spawn(
            "kube-controller-manager",
            &[
                &format!("--kubeconfig={kubeconfig}"),
                &format!("--authentication-kubeconfig={kubeconfig}"),
                &format!("--authorization-kubeconfig={kubeconfig}"),
                "--use-service-account-credentials=true",
                &format!("--root-ca-file={}", pki.join("ca.crt").display()),
                &format!("--service-account-private-key-file={}", pki.join("sa.key").display()),
                // With its default of 20 requests a second, the tests would wait for it.
                "--kube-api-qps=500",
                "--kube-api-burst=1000",
                "--leader-elect=false",
                // Without nodes, these controllers would delete the pods.
                "--controllers=*,-pod-garbage-collector-controller,-node-lifecycle-controller",
                "--bind-address=127.0.0.1",
                "--secure-port=0",
                &format!("--flex-volume-plugin-dir={}", self.directory.join("flex").display()),
            ],
        );
        self.children.lock().unwrap().controllers = Some(KillOnDrop(child));
    }

    fn write_certificates(&self) {
        let pki = self.directory.join("pki");
        fs::create_dir_all(&pki).unwrap();
        fs::write(pki.join("ca.crt"), self.authority.certificate.pem()).unwrap();
        let accounts = KeyPair::generate().unwrap();
        fs::write(pki.join("sa.key"), accounts.serialize_pem()).unwrap();
        fs::write(pki.join("sa.pub"), accounts.public_key_pem()).unwrap();
        let (certificate, key) = self.issue("kube-apiserver", &[]);
        fs::write(pki.join("apiserver.crt"), certificate).unwrap();
        fs::write(pki.join("apiserver.key"), key).unwrap();
        fs::write(&self.kubeconfig, self.kubeconfig_of("admin", &["system:masters"])).unwrap();
    }

    /// A certificate and its key as PEM, for a user or for a server on this machine.
    pub(crate) fn issue(&self, name: &str, groups: &[&str]) -> (String, String) {
        let key = KeyPair::generate().unwrap();
        let mut parameters = CertificateParams::new(vec!["localhost".into()]).unwrap();
        parameters.subject_alt_names.push(SanType::IpAddress(Ipv4Addr::LOCALHOST.into()));
        parameters.distinguished_name = rcgen::DistinguishedName::new();
        parameters.distinguished_name.push(DnType::CommonName, name);
        assert!(groups.len() <= 1, "one name of a kind is all that rcgen writes");
        for group in groups {
            parameters.distinguished_name.push(DnType::OrganizationName, *group);
        }
        let mut authority = CertificateParams::default();
        authority.distinguished_name = ca_name();
        let issuer = Issuer::new(authority, &self.authority.key);
        (parameters.signed_by(&key, &issuer).unwrap().pem(), key.serialize_pem())
    }

    fn kubeconfig_of(&self, user: &str, groups: &[&str]) -> String {
        let (certificate, key) = self.issue(user, groups);

        let pki = self.directory.join("pki");
        let stem = user.replace(':', "-");

        fs::write(pki.join(format!("{stem}.crt")), certificate).unwrap();
        fs::write(pki.join(format!("{stem}.key")), key).unwrap();
        let pki = pki.display();
        let port = self.api_port;
        format!(
            "apiVersion: v1\nkind: Config\ncurrent-context: test\n\
             clusters: [{{name: test, cluster: {{server: 'https://127.0.0.1:{port}', certificate-authority: {pki}/ca.crt}}}}]\n\
             users: [{{name: test, user: {{client-certificate: {pki}/{stem}.crt, client-key: {pki}/{stem}.key}}}}]\n\
             contexts: [{{name: test, context: {{cluster: test, user: test}}}}]\n"
        )
    }

    fn spawn(&self, program: &str, arguments: &[&str]) -> Child {
        let log = File::options()
            .create(true)
            .append(true)
            .open(self.directory.join("log").join(format!("{program}.log")))
            .unwrap();
        let mut command = Command::new("setpriv");
        command
            .args(["--pdeathsig", "KILL", "--"])
            .arg(self.programs.join(program))
            .args(arguments)
            .stdin(Stdio::null())
            .stdout(log.try_clone().unwrap())
            .stderr(log);
        spawn_with_process(command)
    }

    fn wait(&self, what: &str, mut there: impl FnMut() -> bool) {
        for _ in 0..ASK_MAX {
            if there() {
                return;
            }
            thread::sleep(ASK);
        }
        let logs = fs::read_dir(self.directory.join("log")).unwrap();
        for log in logs.map(|entry| entry.unwrap().path()) {
            let text = fs::read_to_string(&log).unwrap_or_default();
            let tail: Vec<_> = text.lines().rev().take(8).collect();
            eprintln!(
                "{}:\n{}",
                log.display(),
                tail.into_iter().rev().collect::<Vec<_>>().join("\n")
            );
        }
        panic!("{what} does not answer");
    }
}

impl Drop for Servers {
    fn drop(&mut self) {
        let mut children = self.children.lock().unwrap();
        drop(children.controllers.take());
        drop(children.api_server.take());
        drop(children.etcd.take());
        let _ = fs::remove_dir_all(&self.directory);
    }
}

/// `setpriv --pdeathsig` ends a child with the *thread* that started it. So one thread starts all
/// of them, and never ends.
fn spawn_with_process(command: Command) -> Child {
    type Request = (Command, mpsc::Sender<Child>);
    static SPAWNER: OnceLock<Mutex<mpsc::Sender<Request>>> = OnceLock::new();
    let nursery = SPAWNER.get_or_init(|| {
        let (sender, requests) = mpsc::channel::<Request>();
        thread::spawn(move || {
            for (mut command, reply) in requests {
                reply.send(command.spawn().expect("setpriv, of util-linux, is installed")).unwrap();
            }
        });
        Mutex::new(sender)
    });
    let (reply, child) = mpsc::channel();
    nursery.lock().unwrap().send((command, reply)).unwrap();
    child.recv().unwrap()
}

fn ca_name() -> rcgen::DistinguishedName {
    let mut name = rcgen::DistinguishedName::new();
    name.push(DnType::CommonName, "cairn tests");
    name
}

fn authority() -> Authority {
    let key = KeyPair::generate().unwrap();
    let mut parameters = CertificateParams::default();
    parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    parameters.key_usages = vec![
        KeyUsagePurpose::KeyCertSign,
        KeyUsagePurpose::CrlSign,
        KeyUsagePurpose::DigitalSignature,
    ];
    parameters.distinguished_name = ca_name();
    let certificate = parameters.self_signed(&key).unwrap();
    Authority { certificate, key }
}

/// The folder that `e2e/kubernetes/build.sh` fills, or one with another version of Kubernetes.
fn programs() -> PathBuf {
    if let Some(folder) = std::env::var_os("CAIRN_KUBERNETES_PROGRAMS") {
        return folder.into();
    }
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../e2e/kubernetes/build.sh");
    let output = Command::new(&script).arg("--where").output().unwrap();
    let folder = PathBuf::from(String::from_utf8(output.stdout).unwrap().trim());
    let built = folder.join("stamp").exists();
    let why = "the Kubernetes programs are not built: `make kubernetes-build` does that";
    if !built {
        cairn_testing::report_skip("the operator against a real API server", why);
        std::process::exit(0);
    }
    folder
}

fn free_port() -> u16 {
    let listener = TcpListener::bind(SocketAddr::from((Ipv4Addr::LOCALHOST, 0))).unwrap();
    listener.local_addr().unwrap().port()
}
