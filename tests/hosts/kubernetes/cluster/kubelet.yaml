apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: unix://@STATE@/containerd.sock
tlsCertFile: "@STATE@/pki/lab.crt"
tlsPrivateKeyFile: "@STATE@/pki/lab.key"
authentication: {x509: {clientCAFile: "@STATE@/pki/ca.crt"}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
clusterDNS: ["@ADDRESS@"]
clusterDomain: cluster.local
resolvConf: ""
volumePluginDir: "@STATE@/plugins"
cgroupDriver: cgroupfs
cgroupRoot: /@CGROUP@
failCgroupV1: false
maxPods: 250
failSwapOn: false
oomScoreAdj: 0
# No image can be pulled again, and a full disk of the machine is not what is tested.
imageGCHighThresholdPercent: 100
evictionHard: {memory.available: 100Mi}
