//! The router between the machines, and the failures that it can cause.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::process::Command;
use std::rc::Rc;
use std::time::Duration;

use sandbox::Sandbox;
use tokio::net::UdpSocket;
use tokio::sync::watch;

use crate::dns;
use crate::machine::FleetMachine;
use crate::namespace::Namespace;
use crate::wait::until;

/// The gateway and DNS server of all machines.
const ROUTER: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 1);

/// Machines behind one router. Their processes are killed when it is dropped.
#[derive(Debug)]
pub struct Fleet {
    machines: RefCell<BTreeMap<String, Rc<FleetMachine>>>,
    router: FleetMachine,
    names: watch::Sender<dns::Names>,
    sandbox: Sandbox,
}

impl Fleet {
    /// A router without machines. Returns `None`, and reports the test as skipped, without root or iptables.
    pub fn new() -> Option<Self> {
        let (Ok(namespace), Ok(_)) = (Namespace::new(), Command::new("iptables").arg("--version").output()) else {
            test_support::skip("needs root and iptables");
            return None;
        };
        let runtime = tokio::runtime::Runtime::new().expect("a runtime can be created");
        let sandbox = runtime.block_on(Sandbox::new()).expect("the programs and Envoy are available");
        let router = FleetMachine::new(&sandbox, namespace, "router", ROUTER, ROUTER);
        router.sh(&format!("ip address add {ROUTER}/32 dev lo; echo 1 >/proc/sys/net/ipv4/ip_forward"));
        let names = watch::Sender::default();
        let socket = router.namespace.enter(UdpSocket::bind((ROUTER, 53))).expect("the DNS port is free");
        router.namespace.spawn(dns::serve(socket, names.subscribe()));
        Some(Self { machines: RefCell::default(), router, names, sandbox })
    }

    /// The machine with this name, which is created at the first call. Its host name is `<name>.example`.
    pub fn machine(&self, name: &str) -> Rc<FleetMachine> {
        if let Some(machine) = self.machines.borrow().get(name) {
            return Rc::clone(machine);
        }
        let number = u8::try_from(self.machines.borrow().len() + 1).expect("a fleet has at most 255 machines");
        let ip = Ipv4Addr::new(10, 77, number, 2);
        let namespace = Namespace::new().expect("namespaces can be created");
        self.router.sh(&format!(
            "ip link add v{number} up type veth peer name eth0 netns {}; ip route add {ip} dev v{number}",
            namespace.thread_id
        ));
        let machine = Rc::new(FleetMachine::new(&self.sandbox, namespace, name, ip, ROUTER));
        machine.sh(&format!(
            "ip link set eth0 up; ip address add {ip}/32 dev eth0; ip route add default via {ROUTER} dev eth0 onlink"
        ));
        self.machines.borrow_mut().insert(name.to_owned(), Rc::clone(&machine));
        self.dns(name, &[name]);
        machine
    }

    /// The router, for further rules in its chain `FORWARD`.
    pub fn router(&self) -> &FleetMachine {
        &self.router
    }

    /// Lets `<name>.example` resolve to these machines, in this order.
    pub fn dns(&self, name: &str, machines: &[&str]) {
        let ips = machines.iter().map(|machine| self.machine(machine).ip()).collect();
        self.names.send_modify(|names| drop(names.insert(format!("{name}.example."), ips)));
    }

    /// Delays the packets between regions. The region of a machine is its name up to the first `-`, as in `east-1`. Call this once,
    /// when all machines exist.
    pub fn separate_regions(&self, round_trip: Duration) {
        self.router.write("delay.py", include_str!("../applications/delay.py"));
        self.router.start("delay", &format!("python3 delay.py {}", round_trip.as_millis() / 2));
        until("the device exists", || self.router.run("ip link set delay up txqueuelen 10000").code == 0);
        let machines = self.machines.borrow();
        let pairs = machines.values().flat_map(|one| machines.values().map(move |other| (one, other)));
        let neighbors = pairs.filter(|(one, other)| one.name().split('-').next() == other.name().split('-').next());
        let direct = neighbors.map(|(one, other)| format!("from {} to {}", one.ip(), other.ip()));
        let direct = direct.chain(["iif lo", "iif delay"].map(str::to_owned));
        let mut rules = String::from_iter(direct.map(|packets| format!("rule add priority 1 {packets} table main\n")));
        rules += "route add default dev delay table 2\nrule add priority 2 table 2\n";
        self.router.write("rules", &rules);
        self.router.sh("for file in /proc/sys/net/ipv4/conf/*/rp_filter; do echo 0 >$file; done; ip -batch rules");
    }

    /// Drops all packets between two machines.
    pub fn cut(&self, one: &str, other: &str) {
        self.drop_packets(one, &self.machine(other).ip().to_string());
    }

    /// Drops all packets between a machine and the others. It still reaches DNS.
    pub fn isolate(&self, machine: &str) {
        self.drop_packets(machine, "0/0");
    }

    /// Isolates the machines, and then kills their processes, so that no peer gets a FIN or RST.
    pub fn power_off(&self, machines: &[&str]) {
        machines.iter().for_each(|machine| self.isolate(machine));
        machines.iter().for_each(|machine| self.machine(machine).namespace.kill_processes());
    }

    /// Forwards all packets again. Starts no process.
    pub fn heal(&self) {
        self.router.sh("iptables -F FORWARD");
    }

    fn drop_packets(&self, machine: &str, peers: &str) {
        let ip = self.machine(machine).ip();
        self.router.sh(&format!(
            "iptables -A FORWARD -s {ip} -d {peers} -j DROP; iptables -A FORWARD -s {peers} -d {ip} -j DROP"
        ));
    }
}

impl Drop for Fleet {
    fn drop(&mut self) {
        self.machines.get_mut().values().for_each(|machine| machine.namespace.kill_processes());
        let kept = self.sandbox.dir().with_extension("failed");
        if std::thread::panicking() && std::fs::rename(self.sandbox.dir(), &kept).is_ok() {
            eprintln!("the logs of all machines are in {}", kept.display());
        }
    }
}
