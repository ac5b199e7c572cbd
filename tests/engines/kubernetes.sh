# Starts a Kubernetes with one host. `Engine.run` sources this file in the sandbox.
[ "$(hostname)" = sandbox ]
dns_program=$1
for group in /sys/fs/cgroup/*; do echo 0 >"$group/cgroup.procs"; done
mkdir -p /run/cluster /etc/cni/net.d
cd /run/cluster
pods=198.51.100.0/24

# The kubelet insists on these values. It reads them from files, and the kernel keeps its own.
while read -r name value; do
  echo "$value" >"${name##*/}"
  mount --bind "${name##*/}" "/proc/sys/$name"
done <<END
kernel/keys/root_maxbytes 25000000
kernel/keys/root_maxkeys 1000000
kernel/panic 10
kernel/panic_on_oops 1
vm/overcommit_memory 1
vm/panic_on_oom 0
END

# Nothing may lower an OOM score or raise a limit, because CAP_SYS_RESOURCE may be missing.
cat >containerd.toml <<END
version = 2
[plugins."io.containerd.grpc.v1.cri"]
disable_apparmor = true
restrict_oom_score_adj = true
sandbox_image = "localhost/pause:dev"
cni = { bin_dir = "/usr/lib/cni", conf_dir = "/etc/cni/net.d" }
END
cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: { anonymous: { enabled: true }, webhook: { enabled: false } }
authorization: { mode: AlwaysAllow }
clusterDNS: [192.0.2.1]
clusterDomain: cluster.local
evictionHard: { memory.available: 100Mi }
imageGCHighThresholdPercent: 100
maxOpenFiles: $(ulimit -Hn)
oomScoreAdj: 0
protectKernelDefaults: true
END
cat >/etc/cni/net.d/pods.conf <<END
{ "cniVersion": "0.4.0", "name": "pods", "type": "ptp",
  "ipam": { "type": "host-local", "subnet": "$pods", "routes": [{ "dst": "0.0.0.0/0" }] } }
END
# As in most clusters, the address of a deleted pod doesn't respond.
ip route add blackhole $pods

token=$(openssl rand -hex 16)
echo "$token,test,1,system:masters" >tokens.csv
openssl genrsa -out accounts.key
kubectl config set-cluster test --server https://127.0.0.1:6443 --insecure-skip-tls-verify
kubectl config set-credentials test --token "$token"
kubectl config set-context test --cluster test --user test
kubectl config use-context test

start() { "$@" &>"/var/log/$1.log" & }
component() { start "$@" --kubeconfig ~/.kube/config; }
start containerd --config containerd.toml
start etcd
start kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address 192.0.2.1 \
  --cert-dir . --token-auth-file tokens.csv --authorization-mode RBAC \
  --service-cluster-ip-range 203.0.113.0/24 --service-account-{,signing-}key-file=accounts.key \
  --service-account-issuer https://kubernetes.default.svc.cluster.local
eventually kubectl get --raw /readyz
component kube-controller-manager --leader-elect=false --root-ca-file apiserver.crt
component kube-scheduler --leader-elect=false
component kubelet --config kubelet.yaml --node-ip 192.0.2.1
component kube-proxy --cluster-cidr $pods --conntrack-max-per-core 0 --oom-score-adj 0
start kubectl proxy
start deno run -A --no-config "$dns_program"

echo 'int pause(void); int main(void) { return pause(); }' | gcc -static -x c -o pause -
tar -c pause | docker import --change 'CMD ["/pause"]' - localhost/pause:dev
docker save localhost/pause:dev | ctr --namespace k8s.io images import -

for volume in /var/lib/volumes/volume-{1..12}; do
  mkdir -p "$volume/lost+found"
  cat <<END
---
apiVersion: v1
kind: PersistentVolume
metadata: { name: ${volume##*/} }
spec:
  accessModes: [ReadWriteOnce]
  capacity: { storage: 100Gi }
  local: { path: $volume }
  nodeAffinity:
    required:
      nodeSelectorTerms: [matchExpressions: [{ key: kubernetes.io/os, operator: Exists }]]
END
done | kubectl create -f -
eventually kubectl wait --for condition=Ready node/sandbox
eventually kubectl get serviceaccount default
