//! Socket options with integer values, under Linux's numbers.

use std::ops::Index;

use crate::base::Errno;

const IPPROTO_IP: i32 = 0;
const SOL_SOCKET: i32 = 1;
const IPPROTO_TCP: i32 = 6;

/// The level and the name of an option.
pub(crate) type OptionName = (i32, i32);

pub(crate) const SO_TYPE: OptionName = (SOL_SOCKET, 3);
pub(crate) const SO_ERROR: OptionName = (SOL_SOCKET, 4);
pub(crate) const SO_ACCEPTCONN: OptionName = (SOL_SOCKET, 30);
pub(crate) const SO_PROTOCOL: OptionName = (SOL_SOCKET, 38);
pub(crate) const SO_DOMAIN: OptionName = (SOL_SOCKET, 39);

/// The values that an option takes.
enum Values {
    Flag,
    Range(i32, i32),
    /// Linux doubles a size, and keeps it between this minimum and [`MAX_BUFFER`].
    Size(i32),
}

/// Twice `net.core.rmem_max` and `wmem_max`.
const MAX_BUFFER: i32 = 425_984;

macro_rules! settings {
    ($($(#[$doc:meta])* $setting:ident = $name:expr, $default:expr, $values:expr;)+) => {
        /// An option that a socket stores.
        #[derive(Clone, Copy, PartialEq)]
        pub(crate) enum Setting { $($(#[$doc])* $setting,)+ }

        const SETTINGS: &[(Setting, OptionName, Values)] = &[$((Setting::$setting, $name, $values),)+];
        const DEFAULTS: Options = Options([$($default,)+]);
    };
}

settings! {
    ReuseAddress = (SOL_SOCKET, 2), 0, Values::Flag;
    /// Bytes; 0 until it is set.
    SendBuffer = (SOL_SOCKET, 7), 0, Values::Size(4608);
    /// Bytes; 0 until it is set.
    ReceiveBuffer = (SOL_SOCKET, 8), 0, Values::Size(2304);
    KeepAlive = (SOL_SOCKET, 9), 0, Values::Flag;
    /// Seconds; -1 is off.
    Linger = (SOL_SOCKET, 13), -1, Values::Range(-1, i32::MAX);
    ReusePort = (SOL_SOCKET, 15), 0, Values::Flag;
    NoDelay = (IPPROTO_TCP, 1), 0, Values::Flag;
    /// Seconds.
    KeepIdle = (IPPROTO_TCP, 4), 7200, Values::Range(1, 32767);
    /// Seconds.
    KeepInterval = (IPPROTO_TCP, 5), 75, Values::Range(1, 32767);
    KeepCount = (IPPROTO_TCP, 6), 9, Values::Range(1, 127);
    /// Milliseconds; 0 is off.
    UserTimeout = (IPPROTO_TCP, 18), 0, Values::Range(0, i32::MAX);
    // Hints: the network has no routers, no priorities and no broadcast address.
    TypeOfService = (IPPROTO_IP, 1), 0, Values::Range(0, 255);
    TimeToLive = (IPPROTO_IP, 2), 64, Values::Range(1, 255);
    Broadcast = (SOL_SOCKET, 6), 0, Values::Flag;
    Priority = (SOL_SOCKET, 12), 0, Values::Range(0, 6);
}

impl Setting {
    pub(crate) fn named(name: OptionName) -> Option<Setting> {
        SETTINGS.iter().find(|row| row.1 == name).map(|row| row.0)
    }

    pub(crate) fn name(self) -> OptionName {
        SETTINGS[self as usize].1
    }

    pub(crate) fn is_of_tcp(self) -> bool {
        self.name().0 == IPPROTO_TCP
    }
}

/// The settings of one socket.
#[derive(Clone, Copy)]
pub struct Options([i32; SETTINGS.len()]);

impl Default for Options {
    fn default() -> Options {
        DEFAULTS
    }
}

impl Index<Setting> for Options {
    type Output = i32;

    #[inline]
    fn index(&self, setting: Setting) -> &i32 {
        &self.0[setting as usize]
    }
}

impl Options {
    #[inline]
    pub(crate) fn is_on(&self, setting: Setting) -> bool {
        self[setting] != 0
    }

    /// The value of a setting that is not 0.
    #[inline]
    pub(crate) fn given(&self, setting: Setting) -> Option<u64> {
        self.is_on(setting).then(|| self[setting] as u64)
    }

    pub(crate) fn set(&mut self, setting: Setting, value: i32) -> Result<(), Errno> {
        self.0[setting as usize] = match SETTINGS[setting as usize].2 {
            Values::Flag => i32::from(value != 0),
            Values::Range(low, high) if (low..=high).contains(&value) => value,
            Values::Range(..) => return Err(Errno(libc::EINVAL)),
            Values::Size(_) if value < 0 => MAX_BUFFER,
            Values::Size(least) => value.saturating_mul(2).clamp(least, MAX_BUFFER),
        };
        Ok(())
    }
}
