# n2 of cluster home. This file holds keys: whoever has it can be this node.

# On the image: antlerctl flash IMAGE DISK --node-config n2.yaml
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
    name: n2
    replica:
        device: /dev/vdb
    chunks:
        - device: /dev/vdc
    network:
        interface: eth0
        dhcp: true
        dns:
            - 10.5.0.53
    k3s:
        role: server
        token: test-k3s-token-0123456789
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
        MIIB7zCCAZWgAwIBAgIQMH7c1vRCUDRE5zkjp22xCTAKBggqhkjOPQQDAjAqMRIw
        EAYDVQQKEwlhbnRsZXI6Y2ExFDASBgNVBAMTC2FudGxlciBob21lMB4XDTI1MDEw
        MTAwMDAwMFoXDTMxMDIyODEyMDAwMFowIzEUMBIGA1UEChMLYW50bGVyOm5vZGUx
        CzAJBgNVBAMTAm4yMFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAElEtZzcPFImOE
        rjwBg9gtMvOkpXLSi6wz2Rz27FXeZ5M9B3UTJbpAiCe9+uaMSWOVLP7khw73UHVd
        b8rv+ua0SaOBozCBoDAOBgNVHQ8BAf8EBAMCB4AwHQYDVR0lBBYwFAYIKwYBBQUH
        AwEGCCsGAQUFBwMCMB8GA1UdIwQYMBaAFLfK0fTs1aDcAqkc03wF0ZIEjij7ME4G
        A1UdEQRHMEWCAm4ygglsb2NhbGhvc3SHBH8AAAGHEAAAAAAAAAAAAAAAAAAAAAGH
        BAoFAAKHBAoFAPqHEP0AAAUAAAAAAAAAAAAAAlAwCgYIKoZIzj0EAwIDSAAwRQIh
        AKLi13+4oqZJEC1ymMbZvdB1EB9R9lXGvd6CCOX7lqK6AiBnCTRbTqqtHAZRO9Bz
        nU3NFT+h9OKGMSkKoD/Bo/Ijqg==
        -----END CERTIFICATE-----
    key: |
        -----BEGIN PRIVATE KEY-----
        MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQg05ybrq2anjKYNwVP
        R9wHStkAAOy0O/DdmZoEw/vsZDahRANCAASUS1nNw8UiY4SuPAGD2C0y86SlctKL
        rDPZHPbsVd5nkz0HdRMlukCIJ7365oxJY5Us/uSHDvdQdV1vyu/65rRJ
        -----END PRIVATE KEY-----
