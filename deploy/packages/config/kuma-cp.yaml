# Settings of kuma-cp.service. The defaults run one control plane, with its data in /var/lib/kuma-cp/.kuma.
# After a change, run `systemctl restart kuma-cp`. Upgrades never change this file.

# To accept more replicas (`kumactl raft add`), listen on an address of this machine:
#store:
#  raft:
#    listen: 10.0.0.1:5684

# To be a global control plane:
#mode: global

# To be a zone, with the token from `kumactl generate join-token --zone NAME`:
#multizone:
#  zone:
#    joinToken: TOKEN
