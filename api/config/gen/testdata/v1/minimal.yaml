name: home
floating: [10.5.0.250/24]
nodes:
- {name: n1, address: 10.5.0.1, replica: {device: /dev/vdb}, chunks: [{device: /dev/vdc}]}
- {name: n2, address: 10.5.0.2, replica: {device: /dev/vdb}, chunks: [{device: /dev/vdc}]}
- {name: n3, address: 10.5.0.3, chunks: [{device: /dev/vdc}]}
