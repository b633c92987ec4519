#!/bin/sh
# Sets up ufw as in docs/host-network.md, and Engine 28.5, which unlike 26.1 does not load br_netfilter.
set -eu

# The rules of ufw-docker: only private addresses, and clients that 'ufw route' allows, may connect to containers.
private='10.0.0.0/8,172.16.0.0/12,192.168.0.0/16'
cat >>/etc/ufw/after.rules <<END
*filter
:ufw-user-forward - [0:0]
:DOCKER-USER - [0:0]
-A DOCKER-USER -j ufw-user-forward
-A DOCKER-USER -m conntrack --ctstate RELATED,ESTABLISHED -j RETURN
-A DOCKER-USER -m conntrack --ctstate INVALID -j DROP
-A DOCKER-USER -s $private -j RETURN
-A DOCKER-USER -d $private -m conntrack --ctstate NEW -j DROP
COMMIT
END
ufw route allow from 203.0.113.11

ufw allow from 192.168.77.0/24 to any port 2377 proto tcp
ufw allow from 192.168.77.0/24 to any port 4789 proto udp
ufw allow 22,80,443/tcp
ufw --force enable

ln -f /opt/engine-28.5/* /usr/sbin
systemctl enable --now docker
