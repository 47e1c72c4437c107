//! Socket options with integer values, under Linux's numbers.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::ops::Index;

use crate::base::Errno;

const IPPROTO_IP: i32 = 0;
const SOL_SOCKET: i32 = 1;
const IPPROTO_TCP: i32 = 6;
const IPPROTO_IPV6: i32 = 41;

/// The level and the name of an option.
pub(crate) type OptionName = (i32, i32);

/// The values that an option takes.
enum Values {
    Flag,
    Range(i32, i32),
    /// As `Range`, and -1 restores the default.
    RangeOrDefault(i32, i32),
    /// Any number, which is raised or lowered into this range.
    Clamped(i32, i32),
    /// As `Clamped`, and 0 restores the default.
    ClampedOrDefault(i32, i32),
    /// Linux doubles a size, and keeps it between this minimum and [`MAX_BUFFER`].
    Size(i32),
}

/// Twice `net.core.rmem_max` and `wmem_max`.
const MAX_BUFFER: i32 = 425_984;

macro_rules! settings {
    ($($(#[$doc:meta])* $setting:ident = $name:expr, $default:expr, $values:expr;)+) => {
        /// An option that a socket stores.
        #[derive(Clone, Copy, PartialEq)]
        pub enum Setting { $($(#[$doc])* $setting,)+ }

        const SETTINGS: &[(Setting, OptionName, Values)] = &[$((Setting::$setting, $name, $values),)+];
        const DEFAULTS: [i32; SETTINGS.len()] = [$($default,)+];
    };
}

settings! {
    /// `SO_REUSEADDR`.
    ReuseAddress = (SOL_SOCKET, 2), 0, Values::Flag;
    /// `SO_BROADCAST`.
    Broadcast = (SOL_SOCKET, 6), 0, Values::Flag;
    /// `SO_SNDBUF` in bytes; 0 until it is set.
    SendBuffer = (SOL_SOCKET, 7), 0, Values::Size(4608);
    /// `SO_RCVBUF` in bytes; 0 until it is set.
    ReceiveBuffer = (SOL_SOCKET, 8), 0, Values::Size(2304);
    /// `SO_KEEPALIVE`.
    KeepAlive = (SOL_SOCKET, 9), 0, Values::Flag;
    /// `SO_LINGER` in seconds; -1 is off.
    Linger = (SOL_SOCKET, 13), -1, Values::Range(-1, i32::MAX);
    /// `SO_REUSEPORT`.
    ReusePort = (SOL_SOCKET, 15), 0, Values::Flag;
    /// `SO_RCVLOWAT` in bytes.
    ReceiveLowWater = (SOL_SOCKET, 18), 1, Values::Clamped(1, 65_536);

    /// `TCP_NODELAY`.
    NoDelay = (IPPROTO_TCP, 1), 0, Values::Flag;
    /// `TCP_MAXSEG` in bytes; 0 until it is set.
    MaxSegment = (IPPROTO_TCP, 2), 0, Values::Range(0, 32767);
    /// `TCP_KEEPIDLE` in seconds.
    KeepIdle = (IPPROTO_TCP, 4), 7200, Values::Range(1, 32767);
    /// `TCP_KEEPINTVL` in seconds.
    KeepInterval = (IPPROTO_TCP, 5), 75, Values::Range(1, 32767);
    /// `TCP_KEEPCNT`.
    KeepCount = (IPPROTO_TCP, 6), 9, Values::Range(1, 127);
    /// `TCP_DEFER_ACCEPT` in seconds. A handshake ends soon after the upper bound.
    DeferAccept = (IPPROTO_TCP, 9), 0, Values::Clamped(0, 31);
    /// `TCP_QUICKACK`.
    QuickAck = (IPPROTO_TCP, 12), 1, Values::Flag;
    /// `TCP_USER_TIMEOUT` in milliseconds; 0 is off.
    UserTimeout = (IPPROTO_TCP, 18), 0, Values::Range(0, i32::MAX);

    /// `IP_TOS`.
    TypeOfService = (IPPROTO_IP, 1), 0, Values::Range(0, 255);
    /// `IP_TTL`.
    TimeToLive = (IPPROTO_IP, 2), 64, Values::RangeOrDefault(1, 255);
    /// `IP_PKTINFO`.
    ReceivePacketInfo = (IPPROTO_IP, 8), 0, Values::Flag;
    /// `IP_RECVERR`.
    ReceiveErrors = (IPPROTO_IP, 11), 0, Values::Flag;
    /// `IP_RECVTTL`.
    ReceiveTimeToLive = (IPPROTO_IP, 12), 0, Values::Flag;
    /// `IP_RECVTOS`.
    ReceiveTypeOfService = (IPPROTO_IP, 13), 0, Values::Flag;
    /// `IP_FREEBIND`.
    FreeBind = (IPPROTO_IP, 15), 0, Values::Flag;
    /// `IP_BIND_ADDRESS_NO_PORT`.
    BindWithoutPort = (IPPROTO_IP, 24), 0, Values::Flag;
    /// `IP_MULTICAST_IF`: an address in network byte order.
    MulticastInterface = (IPPROTO_IP, 32), 0, Values::Range(i32::MIN, i32::MAX);
    /// `IP_MULTICAST_TTL`.
    MulticastTimeToLive = (IPPROTO_IP, 33), 1, Values::RangeOrDefault(0, 255);
    /// `IP_MULTICAST_LOOP`.
    MulticastLoop = (IPPROTO_IP, 34), 1, Values::Flag;

    /// `IPV6_UNICAST_HOPS`.
    HopLimit = (IPPROTO_IPV6, 16), 64, Values::RangeOrDefault(0, 255);
    /// `IPV6_MULTICAST_IF`: the index of an interface.
    Ipv6MulticastInterface = (IPPROTO_IPV6, 17), 0, Values::Range(0, 2);
    /// `IPV6_MULTICAST_HOPS`.
    MulticastHopLimit = (IPPROTO_IPV6, 18), 1, Values::RangeOrDefault(0, 255);
    /// `IPV6_MULTICAST_LOOP`.
    Ipv6MulticastLoop = (IPPROTO_IPV6, 19), 1, Values::Range(0, 1);
    /// `IPV6_RECVERR`.
    Ipv6ReceiveErrors = (IPPROTO_IPV6, 25), 0, Values::Flag;
    /// `IPV6_V6ONLY`.
    Ipv6Only = (IPPROTO_IPV6, 26), 0, Values::Flag;
    /// `IPV6_RECVPKTINFO`.
    Ipv6ReceivePacketInfo = (IPPROTO_IPV6, 49), 0, Values::Flag;
    /// `IPV6_RECVHOPLIMIT`.
    ReceiveHopLimit = (IPPROTO_IPV6, 51), 0, Values::Flag;
    /// `IPV6_RECVTCLASS`.
    ReceiveTrafficClass = (IPPROTO_IPV6, 66), 0, Values::Flag;
    /// `IPV6_TCLASS`.
    TrafficClass = (IPPROTO_IPV6, 67), 0, Values::RangeOrDefault(0, 255);

    // The remaining options are only stored, since they make no difference in this network.
    /// `SO_DONTROUTE`: there are no routers.
    DontRoute = (SOL_SOCKET, 5), 0, Values::Flag;
    /// `SO_OOBINLINE`: urgent data cannot be sent.
    UrgentInline = (SOL_SOCKET, 10), 0, Values::Flag;
    /// `SO_PRIORITY`: a link has one queue.
    Priority = (SOL_SOCKET, 12), 0, Values::Range(0, 6);
    /// `TCP_CORK`: Linux sends a partial segment within 200 ms, and this stack sends it at once.
    Cork = (IPPROTO_TCP, 3), 0, Values::Flag;
    /// `TCP_LINGER2` in seconds; -1 is off. The time that a closed socket waits for a FIN does not follow it.
    FinTimeout = (IPPROTO_TCP, 8), 60, Values::ClampedOrDefault(-1, 120);
    /// `TCP_FASTOPEN`: `net.ipv4.tcp_fastopen` is 0.
    FastOpen = (IPPROTO_TCP, 23), 0, Values::Range(0, i32::MAX);
    /// `IP_MTU_DISCOVER`: a link takes the largest packet.
    DiscoverMtu = (IPPROTO_IP, 10), 1, Values::Range(0, 5);
    /// `IPV6_MTU_DISCOVER`.
    Ipv6DiscoverMtu = (IPPROTO_IPV6, 23), 1, Values::Range(0, 5);
    /// `IPV6_DONTFRAG`.
    DontFragment = (IPPROTO_IPV6, 62), 0, Values::Flag;
}

impl Setting {
    /// The setting with this level and name, if it is simulated.
    pub fn named(name: OptionName) -> Option<Setting> {
        SETTINGS.iter().find(|row| row.1 == name).map(|row| row.0)
    }

    /// Its level and its name.
    pub fn name(self) -> OptionName {
        SETTINGS[self as usize].1
    }

    pub(crate) fn is_of_tcp(self) -> bool {
        self.name().0 == IPPROTO_TCP
    }

    pub(crate) fn is_of_ipv6(self) -> bool {
        self.name().0 == IPPROTO_IPV6
    }
}

/// The address family of a socket.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Family {
    /// `AF_INET`.
    #[default]
    Ipv4,
    /// `AF_INET6`. Unless `IPV6_V6ONLY` is set, such a socket uses IPv4 too.
    Ipv6,
}

/// The family and the settings of one socket.
#[derive(Clone, Copy)]
pub struct Options {
    family: Family,
    values: [i32; SETTINGS.len()],
}

impl Default for Options {
    fn default() -> Options {
        Options::new(Family::Ipv4)
    }
}

impl Index<Setting> for Options {
    type Output = i32;

    #[inline]
    fn index(&self, setting: Setting) -> &i32 {
        &self.values[setting as usize]
    }
}

impl Options {
    /// The defaults.
    pub fn new(family: Family) -> Options {
        Options { family, values: DEFAULTS }
    }

    /// The address of the socket while it is neither bound nor connected.
    pub(crate) fn unbound(&self) -> SocketAddr {
        let ip: IpAddr = match self.family {
            Family::Ipv4 => Ipv4Addr::UNSPECIFIED.into(),
            Family::Ipv6 => Ipv6Addr::UNSPECIFIED.into(),
        };
        SocketAddr::new(ip, 0)
    }

    /// Whether a setting is not 0.
    #[inline]
    pub fn is_on(&self, setting: Setting) -> bool {
        self[setting] != 0
    }

    /// The value of a setting that is not 0.
    #[inline]
    pub fn given(&self, setting: Setting) -> Option<u64> {
        self.is_on(setting).then(|| self[setting] as u64)
    }

    /// Stores a value as Linux does.
    ///
    /// # Errors
    ///
    /// `EINVAL` if the value is out of its range.
    pub fn set(&mut self, setting: Setting, value: i32) -> Result<(), Errno> {
        self.values[setting as usize] = match SETTINGS[setting as usize].2 {
            Values::Flag => i32::from(value != 0),
            Values::RangeOrDefault(..) if value == -1 => DEFAULTS[setting as usize],
            Values::Range(low, high) | Values::RangeOrDefault(low, high) if (low..=high).contains(&value) => value,
            Values::Range(..) | Values::RangeOrDefault(..) => return Err(Errno(libc::EINVAL)),
            Values::ClampedOrDefault(..) if value == 0 => DEFAULTS[setting as usize],
            Values::Clamped(low, high) | Values::ClampedOrDefault(low, high) => value.clamp(low, high),
            Values::Size(_) if value < 0 => MAX_BUFFER,
            Values::Size(least) => value.saturating_mul(2).clamp(least, MAX_BUFFER),
        };
        Ok(())
    }
}
