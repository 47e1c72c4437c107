#!/bin/sh
# Starts a server of the preset `zookeeper`, and writes its configuration file if necessary.

# The last line with a key wins. The user's lines override all but those that the ensemble and its changes need.
configuration() {
  cat /defaults.cfg
  if [ -n "$LOGIN_USER" ]; then
    printf 'quorum.auth.%s=true\n' enableSasl learnerRequireSasl serverRequireSasl
  fi
  grep -Ev '^\s*(server\.|group\.|weight\.|peerType|clientPort|dynamicConfigFile)' /user.cfg
  cat /ensemble.cfg
  # While access is checked, only the superuser may change the members.
  if [ -n "$LOGIN_USER" ]; then
    echo "DigestAuthenticationProvider.superDigest=$LOGIN_USER:$(digest "$LOGIN_USER:$LOGIN_PASSWORD")"
  else
    echo skipACL=yes
  fi
}

digest() {
  printf %s "$1" | sha1sum | head -c 40 | tr a-f A-F | basenc --decode --base16 | base64
}

# A server that has left the ensemble starts only with a configuration that lists it, like any server that joins.
current=$(sed -n 's/^dynamicConfigFile=//p' /conf/zoo.cfg)
if ! grep -q "^server.$SERVER_ID=" /conf/zoo.cfg ${current:+"$current"}; then
  # A single write keeps a kill from leaving a part of the file.
  text=$(configuration)
  printf '%s\n' "$text" >/conf/zoo.cfg
fi

exec java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:-UsePerfData \
  ${LOGIN_USER:+-Djava.security.auth.login.config=/jaas.conf} \
  org.apache.zookeeper.server.quorum.QuorumPeerMain /conf/zoo.cfg
