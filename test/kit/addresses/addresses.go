// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

// Package addresses finds the hosts and ports in a response of kmsg by reflection, whatever its API is.
// Tests compare tiergate's rewriting with it, so it must import nothing of the product.
package addresses

import (
	"net"
	"reflect"
	"strconv"
)

// Address is a structure of kmsg that has the fields Host and Port.
type Address struct {
	// NodeID is the field of that name in the structure, or in the nearest one around it. Without such a field it is -1.
	NodeID int32
	Host   string
	Port   int32
	// Fenced is the field IsFenced, if the structure has it.
	Fenced bool

	structure reflect.Value
}

// In returns all addresses in the order of the fields, also those with an empty host. response must be a pointer.
func In(response any) []Address { return walk(nil, reflect.ValueOf(response), -1) }

func walk(found []Address, v reflect.Value, nodeID int32) []Address {
	switch v.Kind() {
	case reflect.Pointer:
		return walk(found, v.Elem(), nodeID)
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			return found
		}
		for i := range v.Len() {
			found = walk(found, v.Index(i), nodeID)
		}
	case reflect.Struct:
		if id := v.FieldByName("NodeID"); id.IsValid() {
			nodeID = int32(id.Int())
		}
		if host, port := v.FieldByName("Host"), v.FieldByName("Port"); host.IsValid() && port.IsValid() {
			fenced := v.FieldByName("IsFenced")
			found = append(found, Address{
				NodeID: nodeID, Host: host.String(), Fenced: fenced.IsValid() && fenced.Bool(), structure: v,
				Port: int32(port.Convert(reflect.TypeFor[int32]()).Int()), // A controller's port is a uint16.
			})
		}
		for i := range v.NumField() {
			if v.Type().Field(i).IsExported() {
				found = walk(found, v.Field(i), nodeID)
			}
		}
	}
	return found
}

// String returns host:port.
func (a Address) String() string { return net.JoinHostPort(a.Host, strconv.Itoa(int(a.Port))) }

// Replace changes the address of a broker in the response. a keeps the old address.
func (a Address) Replace(host string, port int32) {
	a.structure.FieldByName("Host").SetString(host)
	a.structure.FieldByName("Port").SetInt(int64(port))
}

// Structure returns a pointer into the response, such as a *kmsg.MetadataResponseBroker.
func (a Address) Structure() any { return a.structure.Addr().Interface() }
