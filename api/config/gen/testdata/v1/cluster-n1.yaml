# n1 of cluster home. This file holds keys: whoever has it can be this node.

# On the image: antlerctl flash IMAGE DISK --node-config n1.yaml
# or put it as antler.yaml on the partition ANTLER of a card that has the image.
# On other systems: /etc/antler/config.yaml
version: 1
# The same on every node: change it in the cluster file, and make all files again.
cluster:
    name: home
    id: 7d1e7a52-3c0b-4f6e-9a41-5b8c2d9e0f13
    nodes:
        - name: n1
          address: 10.5.0.1
          roles:
            - metadata
            - chunkserver
            - metalogger
            - client
        - name: n2
          address: 10.5.0.2
          roles:
            - metadata
            - chunkserver
            - client
        - name: n3
          address: 10.5.0.3
          roles:
            - witness
            - chunkserver
            - client
    floating:
        - 10.5.0.250/24
        - fd00:5::250/64
    networks:
        - 10.5.0.0/24
        - 10.6.0.0/16
        - fd00:5::/64
    storage:
        copies: 3
        trashTime: 7200
        durability: lose-seconds-on-power-cut
    metadata:
        backup:
            directory: /var/lib/antler/backups/hourly
            every: 1h0m0s
            keep: 24
            volume: backups
        awaitRestore: true
    kubernetes:
        enabled: true
        kubeletDir: /var/lib/kubelet
        maxVolumes: 50
        kubeconfig: /var/lib/antler/kubeconfig
        deadNode:
            release: true
            after: 1m30s
            taint: true
    password: test-client-password
    adminPassword: test-admin-password
    chunkserverSecret: test-chunkserver-secret
# This node's own: its disks, by a path that stays the same, and its network.
node:
    name: n1
    replica:
        device: /dev/vdb
    chunks:
        - device: /dev/vdc
        - path: /var/lib/antler/chunks/extra
    network:
        mac: "52:54:00:00:00:01"
        addresses:
            - 10.5.0.1/24
            - fd00:5::1/64
        gateway: 10.5.0.254
        dns:
            - 10.5.0.53
        ntp:
            - time.example.org
    k3s:
        role: agent
        server: https://10.5.0.2:6443
        token: test-k3s-token-0123456789
    debug:
        consoleShell: true
# Who this node is. Certificates expire: make the files again to renew them.
pki:
    ca: |
        -----BEGIN CERTIFICATE-----
        MIIBlzCCAT2gAwIBAgIQJS+kccuQ6dG1AABA+IP1ozAKBggqhkjOPQQDAjAqMRIw
        EAYDVQQKEwlhbnRsZXI6Y2ExFDASBgNVBAMTC2FudGxlciBob21lMB4XDTI1MDEw
        MTAwMDAwMFoXDTM2MDIyNzEyMDAwMFowKjESMBAGA1UEChMJYW50bGVyOmNhMRQw
        EgYDVQQDEwthbnRsZXIgaG9tZTBZMBMGByqGSM49AgEGCCqGSM49AwEHA0IABEVM
        aAyZkPHU8d+lKviWYgtN9fglqiNcEeAIc9RMk3LDb+V4nZUp24ENpKft/pRLKgvI
        PCa7VdgWaqRaxJH100SjRTBDMA4GA1UdDwEB/wQEAwIBBjASBgNVHRMBAf8ECDAG
        AQH/AgEAMB0GA1UdDgQWBBS3ytH07NWg3AKpHNN8BdGSBI4o+zAKBggqhkjOPQQD
        AgNIADBFAiBL0mEjP1LyvDTUcibUbAeHfLjUWHnB811tQWghoLPexQIhAICKc9gI
        uD+dk93YAikAuNTjhrUALDUFUIyQAIgqxwbv
        -----END CERTIFICATE-----
    cert: |
        -----BEGIN CERTIFICATE-----
        MIIB7jCCAZWgAwIBAgIQcGu29s1r/mxqN1ZB239ZcjAKBggqhkjOPQQDAjAqMRIw
        EAYDVQQKEwlhbnRsZXI6Y2ExFDASBgNVBAMTC2FudGxlciBob21lMB4XDTI1MDEw
        MTAwMDAwMFoXDTMxMDIyODEyMDAwMFowIzEUMBIGA1UEChMLYW50bGVyOm5vZGUx
        CzAJBgNVBAMTAm4xMFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAEpMCFZb0iIrKm
        B8bSWAkun6plEDGdKF7jfY4l3yywN2yJHD1S3Vw1kg8MQnuWm+wmQ7f5WqE23dgE
        dBTxafP8x6OBozCBoDAOBgNVHQ8BAf8EBAMCB4AwHQYDVR0lBBYwFAYIKwYBBQUH
        AwEGCCsGAQUFBwMCMB8GA1UdIwQYMBaAFLfK0fTs1aDcAqkc03wF0ZIEjij7ME4G
        A1UdEQRHMEWCAm4xgglsb2NhbGhvc3SHBH8AAAGHEAAAAAAAAAAAAAAAAAAAAAGH
        BAoFAAGHBAoFAPqHEP0AAAUAAAAAAAAAAAAAAlAwCgYIKoZIzj0EAwIDRwAwRAIg
        YWl3kn6qQdcOBp5mrUKJhjTsdbGOmICTIfuHxviYcy8CID2Jr7yTpk81k3uKOQ3M
        3eKAhgXHgAnuNCw/udfB3gUB
        -----END CERTIFICATE-----
    key: |
        -----BEGIN PRIVATE KEY-----
        MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgLI4VQzELBWFVFKE5
        GWSywZUqOETUeZjQj5CZoHMQUUGhRANCAASkwIVlvSIisqYHxtJYCS6fqmUQMZ0o
        XuN9jiXfLLA3bIkcPVLdXDWSDwxCe5ab7CZDt/laoTbd2AR0FPFp8/zH
        -----END PRIVATE KEY-----
