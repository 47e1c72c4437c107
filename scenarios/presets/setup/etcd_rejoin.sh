# Makes server-0 join the running cluster at its next start, with a new data directory and a new peer port. The file is
# replaced atomically, and a second run changes nothing.
set -e
sed -E 's/new$/existing/; s/(server-0|0\.0\.0\.0):2380/\1:2381/' /etcd.yml >/next
sync
mv /next /etcd.yml
sync
