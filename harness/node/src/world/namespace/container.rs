//! Prepares the container of a node that runs an image.

use std::ffi::CString;
use std::net::Ipv4Addr;
use std::path::Path;
use std::{fs, io};

use regatta_os::container::{MountStep, Owner, Site};
use regatta_os::interface::write_descriptions;
use regatta_os::traced::MACHINES;

use super::mounts::text;
use crate::image::NodeImage;
use crate::program::ImageRoot;
use crate::world::shared_paths;

/// The mounts of a container for one start of its node.
pub(super) struct ContainerMounts {
    /// The folder in which the steps are made.
    pub(super) folder: CString,
    pub(super) steps: Vec<MountStep>,
    /// Where its `/proc` belongs.
    pub(super) proc: CString,
    /// The only user of the node.
    pub(super) user: Owner,
}

impl ContainerMounts {
    /// The container lies beside the data folders in `all_data`, which is the one folder of the run that the node sees.
    pub(super) fn prepare(
        image: &NodeImage,
        all_data: &Path,
        node: &str,
        address: Ipv4Addr,
        hosts: &str,
    ) -> io::Result<Self> {
        let machine = all_data.join(MACHINES).join(node);
        let site = Site { data: &all_data.join(node), machine: &machine, project: &shared_paths::project() };
        if !site.is_prepared() {
            image.container.prepare(&site, node, hosts)?;
            write_descriptions(&site.sys().join("class/net"), address)?;
            let for_node = ImageRoot {
                root: site.root(),
                all_data: all_data.to_owned(),
                defaults: image.defaults.clone(),
            };
            fs::write(ImageRoot::file(all_data, node), serde_json::to_vec(&for_node)?)?;
        }
        Ok(Self {
            folder: text(&machine)?,
            steps: image.container.mounts(&site)?,
            proc: text(&site.root().join("proc"))?,
            user: image.only_user(),
        })
    }
}
